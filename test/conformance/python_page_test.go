package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/installed"
	heddle "github.com/heddle-io/heddle/sdk"
)

// python returns a command that runs a program beside the manual's worker.
func python(ctx context.Context, program, engine string) *exec.Cmd {
	command := exec.CommandContext(ctx, "python3", "-B", "-c", program)
	command.Dir = filepath.Join(checkout, "docs/python")
	command.Env = append(os.Environ(), "HEDDLE_ENGINE="+engine, "HEDDLE_TOKEN=", "HEDDLE_TLS_CA=")
	return command
}

func TestPageOnPythonRunsAsPrinted(t *testing.T) {
	installed.Program(t, "python3")
	page, err := os.ReadFile(filepath.Join(checkout, "docs/python/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	e := startEngine(t, time.Hour)
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: e.urls})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), *patience)
	defer cancel()
	app := python(ctx, regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(string(page))[1], e.survivor())
	app.Stderr = t.Output()
	if err := app.Start(); err != nil {
		t.Fatal(err)
	}
	if got, err := heddle.NewKind[string, string]("greet").Call(ctx, client, "Ada"); got != "hello, Ada" {
		t.Errorf("the result is %q, %v", got, err)
	}
	_ = app.Process.Signal(os.Interrupt) // Wait reports a program that has failed before
	if err := app.Wait(); err != nil {
		t.Errorf("after Ctrl-C: %v", err)
	}
}

func TestMistakesEndThePythonWorker(t *testing.T) {
	installed.Program(t, "python3")
	url := startEngine(t, time.Hour).survivor()
	ctx, cancel := context.WithTimeout(t.Context(), *patience)
	defer cancel()
	for _, c := range []struct{ arguments, engine, complaint string }{
		{`{"a": max}`, strings.TrimPrefix(url, "http://"), "write URLs such as"},
		{`{"a": max}`, url + "/wrong", "Refused: OpenSession"},
		{`{"a": max}, slots=0`, url, "Refused: OpenSession"},
		{`{"a": max}, queues=[""]`, url, "Refused: Poll"},
		{`{"a": max}, queues="mail"`, url, "pass a list of names"},
		{`{"a": asyncio.sleep}`, url, "pass a plain function"},
	} {
		output, err := python(ctx, fmt.Sprintf("import asyncio, worker; worker.Worker(%s).run()", c.arguments), c.engine).CombinedOutput()
		if err == nil || !strings.Contains(string(output), c.complaint) {
			t.Errorf("Worker(%s) at %s should fail with %q, but has ended with %v:\n%s", c.arguments, c.engine, c.complaint, err, output)
		}
	}
}
