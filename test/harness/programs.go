package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/thresholds"
)

// builds has a func() error for each program, which builds it at most once in this process.
var builds sync.Map

// Program builds the main package in a directory of the checkout, such as "cmd/heddle", and returns the path of the executable.
// All test packages share the executables, and Go links one again only if its sources have changed.
func Program(t testing.TB, dir string) string {
	t.Helper()
	return program(t, dir, filepath.Base(dir), "")
}

// TinyWritesEngine is like Program for an engine that writes in chunks of two; see thresholds.TinyWrites.
func TinyWritesEngine(t testing.TB) string {
	t.Helper()
	return program(t, "cmd/engine", "engine-tiny-writes", thresholds.TinyWritesFlag)
}

func program(t testing.TB, dir, name, linkerFlag string) string {
	t.Helper()
	rounds.Usual(t)
	executable := filepath.Join(Path("bin/test"), dir, name)
	buildOnce, _ := builds.LoadOrStore(executable, sync.OnceValue(func() error { return build(dir, executable, linkerFlag) }))
	if err := buildOnce.(func() error)(); err != nil {
		t.Fatal(err)
	}
	return executable
}

// Without a version control stamp, a commit or an edit elsewhere does not replace a program that tests are using.
func build(dir, executable, linkerFlag string) error {
	return buildInto(filepath.Dir(executable), exec.Command("go", "build", "-C", Path(dir), "-buildvcs=false", "-ldflags=-s "+linkerFlag, "-o", executable))
}

// buildInto runs a command that writes programs to a directory. It holds a file lock, so that test packages that run in
// parallel do not repeat each other's work.
func buildInto(dir string, command *exec.Cmd) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	return nil
}
