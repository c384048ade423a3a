// Package installed finds the programs that some tests need beside Go and Postgres, such as Chromium or Node.
package installed

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// Env set to "required" turns a missing program into a failure. CI sets it.
const Env = "HEDDLE_TOOLS"

// Program returns the path of the first of these programs that is installed. If none is, it skips the test.
// internal/test/testreport recognizes the message, and lists the test in its summary.
func Program(t testing.TB, names ...string) string {
	t.Helper()
	rounds.Usual(t)
	for _, name := range names {
		// Debian installs servers in /usr/sbin, which is not in the PATH of ordinary users.
		for _, file := range []string{name, filepath.Join("/usr/sbin", name)} {
			if path, err := exec.LookPath(file); err == nil {
				return path
			}
		}
	}
	missing := strings.Join(names, " or ")
	if os.Getenv(Env) == "required" {
		t.Fatalf("%s=required, but %s is not installed", Env, missing)
	}
	t.Skipf("missing tool: %s", missing)
	return ""
}

// Chromium returns the path of Chromium or Chrome, or skips the test. It prefers the headless shell, which needs less CPU time.
func Chromium(t testing.TB) string {
	t.Helper()
	return Program(t, "chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable")
}
