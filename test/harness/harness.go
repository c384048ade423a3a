// Package harness is what the system tests share: the entry point of a test package, Heddle's programs, and engines that
// are reused by several tests. Each test binary has one Postgres server, which internal/test/pgtest starts on first use.
package harness

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// Main runs the tests of a package, and stops the engines and the Postgres server that they have shared.
// It returns the exit code for os.Exit.
func Main(m *testing.M) int {
	flag.Parse()
	// "go test" only notices changed files inside this module, but these tests build programs and read pages outside it.
	// Turning off the test log, in which it records those files, prevents it from caching the result.
	if err := flag.Set("test.testlogfile", ""); err != nil {
		panic(err)
	}
	return pgtest.Main(suite{m})
}

// MainWithoutLeaks is Main, but also fails if a goroutine is still running at the end.
func MainWithoutLeaks(m *testing.M) int {
	if code := Main(m); code != 0 {
		return code
	}
	if err := goleak.Find(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// MainIn is Main for tests about the files in one directory of the checkout. That becomes the working directory.
func MainIn(m *testing.M, dir string) int {
	if err := os.Chdir(Path(dir)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return Main(m)
}

// suite stops the shared engines before pgtest stops their server.
type suite struct{ *testing.M }

func (s suite) Run() int {
	code := s.M.Run()
	if err := stopIdleEngines(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

// Path returns the absolute path of a file, given its path from the root of the checkout.
func Path(file string) string { return filepath.Join(checkout(), file) }

// startDir is the working directory before any test changes it.
var startDir, _ = os.Getwd()

var checkout = sync.OnceValue(func() string {
	for dir := startDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "sqlc.yaml")); err == nil {
			return dir
		}
	}
	panic(fmt.Sprintf("harness: %q is not inside a checkout of Heddle", startDir))
})
