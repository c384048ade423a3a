package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
)

// An engine with a name gets its own token from all programs, and not the one in HEDDLE_TOKEN.
func TestEngineByName(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "heddle")
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(config, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(config, 0o700); err != nil {
		t.Fatal(err)
	}
	tokens := filepath.Join(config, "tokens")
	for _, role := range []string{"operator", "worker"} {
		write(role+".token", wantSaid(t, "", "token create "+role+" "+role+" -q --file "+tokens, exitDone).out)
	}
	at, _ := startEngine(t, func(c *engine.Config) { c.Tokens = tokens })
	write("engines.yaml", "prod: {url: "+at+", token-file: operator.token}\njobs: {url: "+at+", token-file: worker.token}\n")
	env := []string{"XDG_CONFIG_HOME=" + filepath.Dir(config), "HEDDLE_ENGINE=prod", "HEDDLE_TOKEN=another"}

	worker := newProcess(t, "heddle", env, "worker", "run", "-e", "jobs").start()
	got := call(t, env, "submit", "http", "url="+at+"/healthz", "--wait", "--timeout", "1m")
	if got.code != exitDone || !strings.Contains(got.out, `"status":200`) || !strings.Contains(got.err, "prod: ") {
		t.Errorf("%+v", got)
	}
	if got := newProcess(t, "engine", env, "cluster", "status").start().wait(); got.code != exitDone {
		t.Errorf("engine cluster status: %+v", got)
	}
	worker.interrupt()
	if got := worker.wait(); got.code != exitDone {
		t.Errorf("worker: %+v", got)
	}
}
