//go:build linux

// Package packaging tests the files in deploy/, which is its working directory, and a release.
// It renders the files with their own tools, and runs the
// commands, environments and probes in them as plain processes on loopback. No container is started.
package packaging

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/test/harness"
)

// limit is far beyond what anything but a build takes on a busy machine.
const limit = 2 * time.Minute

// shared is a directory for what several tests use.
var shared string

func TestMain(m *testing.M) {
	shared = must(os.MkdirTemp("", "heddle-deploy-"))
	code := harness.MainIn(m, "deploy")
	os.RemoveAll(shared)
	os.Exit(code)
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func read(path string) string { return string(must(os.ReadFile(path))) }

func write(path, text string, mode fs.FileMode) {
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	check(os.WriteFile(path, []byte(text), mode))
}

// command has this process's environment without Heddle's settings, and with env.
func command(ctx context.Context, dir string, env []string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = dir
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "HEDDLE_") }), env...)
	return cmd
}

// output runs a command, and returns its standard output. The error has the rest.
func output(cmd *exec.Cmd) (string, error) {
	var out, rest strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &rest
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s: %w\n%s%s", cmd, err, &out, &rest)
	}
	return out.String(), nil
}

// run is output for a command that must succeed.
func run(t *testing.T, dir string, env []string, words ...string) string {
	t.Helper()
	out, err := output(command(t.Context(), dir, env, words...))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%.3000s", part, text)
		}
	}
}

// copySource copies the files of the checkout that Git does not ignore, as far as keep wants them.
func copySource(to string, keep func(file string) bool) {
	list := must(output(command(context.Background(), "..", nil, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")))
	for file := range strings.SplitSeq(strings.TrimSuffix(list, "\x00"), "\x00") {
		if info, err := os.Stat("../" + file); err == nil && info.Mode().IsRegular() && keep(file) {
			write(filepath.Join(to, file), read("../"+file), info.Mode())
		}
	}
}

// process is a program that runs until it is stopped.
type process struct {
	cmd   *exec.Cmd
	log   logtest.Log
	ended chan struct{}
}

func launch(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{cmd: cmd, ended: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.log, &p.log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = limit
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait() // wait looks at the exit code
		close(p.ended)
	}()
	t.Cleanup(func() {
		<-p.ended
		if t.Failed() {
			t.Logf("%s:\n%s", cmd, p.log.String())
		}
	})
	return p
}

// until repeats a probe until there is no error. It fails as soon as the process has ended.
func (p *process) until(t *testing.T, probe func() error) {
	t.Helper()
	await.NoError(t, p.cmd.String(), func() error {
		err := probe()
		if err == nil {
			return nil
		}
		select {
		case <-p.ended:
			return await.Abort(fmt.Errorf("it has ended: %w", err))
		default:
			return err
		}
	})
}

// says waits for a text in the log.
func (p *process) says(t *testing.T, text string) {
	t.Helper()
	p.until(t, func() error {
		if !strings.Contains(p.log.String(), text) {
			return fmt.Errorf("%q is not in its log", text)
		}
		return nil
	})
}

// wait fails unless the process ends well before a supervisor would kill it.
func (p *process) wait(t *testing.T, grace time.Duration) {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(grace):
		t.Fatalf("%s has not ended within %v", p.cmd, grace)
	}
	if !p.cmd.ProcessState.Success() {
		t.Fatalf("%s: %v", p.cmd, p.cmd.ProcessState)
	}
}

func (p *process) stop(t *testing.T, grace time.Duration) {
	t.Helper()
	check(p.cmd.Process.Signal(syscall.SIGTERM))
	p.wait(t, grace)
}
