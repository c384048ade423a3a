package readyworker

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func allowed(t *testing.T) programs {
	t.Helper()
	p := programs{}
	if err := p.allow("sh=/bin/sh,cat=/bin/cat"); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRunProgram(t *testing.T) {
	t.Setenv("HEDDLE_SECRET", "s")
	p := allowed(t)
	out, err := p.run(t.Context(), command{Program: "sh", Args: []string{"-c", "cat; echo $A$HEDDLE_SECRET >&2"}, Stdin: "in", Env: map[string]string{"A": "a"}})
	if err != nil || out.Stdout != "in" || out.Stderr != "a\n" {
		t.Fatalf("%+v, %v", out, err)
	}
	out, err = p.run(t.Context(), command{Program: "sh", Args: []string{"-c", "echo no >&2; exit 3"}})
	if err == nil || heddle.IsNoRetry(err) || !strings.Contains(err.Error(), "exit status 3: no") || out.Stderr != "no\n" {
		t.Errorf("exit 3: %+v, %v", out, err)
	}
	out, err = p.run(t.Context(), command{Program: "sh", Args: []string{"-c", "head -c 300000 /dev/zero"}})
	if err != nil || !out.Truncated || len(out.Stdout) != bodyLimit {
		t.Errorf("much output: %d bytes, truncated %v, %v", len(out.Stdout), out.Truncated, err)
	}
}

// A program that has ended with 0 has succeeded, also if it has left something
// behind that holds its output open.
func TestProgramLeavesDaemon(t *testing.T) {
	rounds.Usual(t)
	out, err := allowed(t).run(t.Context(), command{Program: "sh", Args: []string{"-c", "sleep 60 & echo $!"}})
	pid, bad := strconv.Atoi(strings.TrimSpace(out.Stdout))
	if err != nil || bad != nil {
		t.Fatalf("%+v, %v", out, err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Errorf("the daemon is gone: %v", err)
	}
}

// A program whose job is cancelled is asked to end, with all that it has started.
func TestRunEndsTheWholeGroup(t *testing.T) {
	rounds.Usual(t)
	for name, c := range map[string]struct{ script, out string }{
		"tidies up":     {"trap 'echo tidy; exit 0' TERM; sleep 60 >/dev/null & echo > $READY; wait", "tidy\n"},
		"does not care": {"trap '' TERM; echo > $READY; sleep 60; sleep 60", ""},
		// The shell ends at once, what it has started only when it is killed.
		"leaves others": {"sh -c 'trap \"\" TERM; echo > $READY; sleep 60; sleep 60' >/dev/null 2>&1 & wait", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cause := errors.New("enough")
			ctx, cancel := context.WithCancelCause(t.Context())
			dir := t.TempDir()
			alive := dir + "/alive" // its writer ends with the process group
			if err := syscall.Mkfifo(alive, 0o600); err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			var out output
			go func() {
				var err error
				out, err = allowed(t).run(ctx, command{Program: "sh", Args: []string{"-c", "exec 9>" + alive + "; " + c.script}, Env: map[string]string{"READY": dir + "/ready"}})
				done <- err
			}()
			held, err := os.Open(alive)
			if err != nil {
				t.Fatal(err)
			}
			defer held.Close()
			appears(t, dir+"/ready")
			cancel(cause)
			if err := await.Receive(t, "it ends", done); !errors.Is(err, cause) || out.Stdout != c.out {
				t.Errorf("cancelled: %v, %+v", err, out)
			}
			if _, err := io.ReadAll(held); err != nil {
				t.Error(err)
			}
		})
	}
}

// What a program has done counts if it ends by itself just before its job is
// cancelled.
func TestCancelAfterTheEnd(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "exit 0")
	inGroup(cmd)
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Cancel(); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("cancelled: %v", err)
	}
}

// Temporary failures are retried; mistakes in the arguments are not.
func TestProgramDoesNotStart(t *testing.T) {
	path := t.TempDir() + "/cat"
	raw, err := os.ReadFile("/bin/cat")
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(raw); err != nil {
		t.Fatal(err)
	}
	p := programs{"cat": path, "gone": "/no/such"}
	for want, c := range map[string]command{
		"text file busy": {Program: "cat"}, // it is just being installed
		"no such file":   {Program: "gone"},
	} {
		if _, err := p.run(t.Context(), c); err == nil || heddle.IsNoRetry(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	for want, c := range map[string]command{
		"args and env: too long": {Args: []string{strings.Repeat("x", 4<<20)}},
		`args[1]: "a\x00b"`:      {Args: []string{"", "a\x00b"}},
		`env: "A=B" is not`:      {Env: map[string]string{"A=B": "c"}},
		"env: the value of A":    {Env: map[string]string{"A": "\x00"}},
		"timeout: -1s":           {Timeout: duration(-time.Second)},
	} {
		c.Program = "sh"
		if _, err := allowed(t).run(t.Context(), c); !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want one for good with %q", err, want)
		}
	}
}

func TestOnlyListedProgramsRun(t *testing.T) {
	for _, name := range []string{"/bin/sh", "bash", ""} {
		_, err := allowed(t).run(t.Context(), command{Program: name})
		if err == nil || !heddle.IsNoRetry(err) || !strings.Contains(err.Error(), "only cat, sh") {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, text := range []string{"sh", "sh=bin/sh", "=/bin/sh", "x=/no/such", "x=/etc/passwd", "x=/bin"} {
		if err := (programs{}).allow(text); err == nil {
			t.Errorf("--allow-exec %s was accepted", text)
		}
	}
}
