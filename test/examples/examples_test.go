// Package examples runs the programs in the directory examples, and checks their output.
package examples

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainIn(m, "examples")) }

// The examples that end by themselves are run as their comments say. campaign has tests in
// its own folder.
func TestOutput(t *testing.T) {
	for example, wants := range map[string][]string{
		"hello":    {"hello, world\n", "hello, later (on time: true)", "succeeded in attempt 3"},
		"fanin":    {"3 texts have 16 words"},
		"tree":     {"first: failed", "store-01.csv       succeeded", "store-09.csv       failed", "store-09.csv/load  skipped", "publish                   skipped", "alert                     succeeded", "after the retry: succeeded", "publish                   succeeded"},
		"txinsert": {"order A-1: succeeded", "refused; submissions left behind: 0"},
		"nightly": {" 02:30 CE", "to grace@example.com: what happened from ", " started", " skipped an earlier run was still going", "two campaigns at once: false",
			"backfilling 2 nights", "rerunning 4 jobs", "to grace@example.com: what really happened from "},
	} {
		t.Run(example, func(t *testing.T) {
			out := output(t, harness.Program(t, "examples/"+example))
			for _, want := range wants {
				if !strings.Contains(out, want) {
					t.Errorf("%q is not in the output:\n%s", want, out)
				}
			}
		})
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
