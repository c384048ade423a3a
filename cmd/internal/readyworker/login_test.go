package readyworker

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/heddle-io/heddle/cmd/internal/cli/engines"
)

func TestWorkerIgnoresAPersonsLogin(t *testing.T) {
	home := t.TempDir()
	env := func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
	const url = "http://127.0.0.1:1"
	engine, err := engines.Find(engines.Flags{Engine: url}, env)
	if err != nil {
		t.Fatal(err)
	}
	if err := engine.SaveLogin(env, "heddle_login_of_ada"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(home, "heddle", "engines.yaml"), []byte("prod:\n  url: "+url+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{url, "prod"} {
		for _, token := range []string{"", "of-the-worker"} {
			cfg, err := Command{Args: []string{"--engine", name, "--token", token}, Env: env, Stderr: io.Discard}.parse()
			if err != nil || cfg.token != token {
				t.Errorf("--engine %s: the token is %q, want %q: %v", name, cfg.token, token, err)
			}
		}
	}
}
