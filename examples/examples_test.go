// Package examples holds programs that show how to use Heddle, each in a folder of its own.
package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// The examples that end by themselves are run as their comments say. campaign has tests in
// its own folder.
func TestOutput(t *testing.T) {
	rounds.Long(t)
	for example, wants := range map[string][]string{
		"hello":    {"hello, world\n", "hello, later (on time: true)", "succeeded in attempt 3"},
		"fanin":    {"3 texts have 16 words"},
		"tree":     {"first: failed", "release/test         failed", "publish              skipped", "rollback             succeeded", "after the retry: succeeded", "publish              succeeded"},
		"txinsert": {"order A-1: succeeded", "refused; submissions left behind: 0"},
		"nightly":  {" 02:30 CE", "to grace@example.com: what happened from ", " started", " skipped an earlier run was still going", "two campaigns at once: false"},
	} {
		t.Run(example, func(t *testing.T) {
			out := output(t, build(t, example))
			for _, want := range wants {
				if !strings.Contains(out, want) {
					t.Errorf("%q is not in the output:\n%s", want, out)
				}
			}
		})
	}
}

// build compiles an example, and returns the name of the program.
func build(t *testing.T, example string) string {
	t.Helper()
	dependOn(t, "./"+example)
	program := filepath.Join(t.TempDir(), example+".exe")
	output(t, "go", "build", "-C", example, "-ldflags=-s", "-o", program) // an example may be a module of its own
	return program
}

// dependOn looks at the sources of a program. "go test" takes a result from its cache unless
// a file has changed that the test itself has looked at.
func dependOn(t *testing.T, program string) {
	t.Helper()
	const sources = `{{range .GoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}`
	for file := range strings.Lines(output(t, "go", "list", "-C", program, "-deps", "-f", sources) + "../go.mod") {
		if _, err := os.Stat(strings.TrimSpace(file)); err != nil {
			t.Fatal(err)
		}
	}
}

// output runs a program and returns its standard output.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &problems)
	}
	return string(out)
}
