//go:build slow

package main

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

func TestSummaryNamesSkippedAndFailedTests(t *testing.T) {
	rounds.Usual(t)
	const sample = "github.com/heddle-io/heddle/internal/test/testreport/testdata/sample"
	for _, c := range []struct {
		name, tools, args, wantEnd string
		fails                      bool
	}{
		{
			name: "a tool is missing", args: sample + " -run Passes|NeedsATool",
			wantEnd: "SKIPPED because no-such-program is not installed: " + sample + " TestNeedsATool\n1 passed, 0 failed, 1 skipped\n",
		},
		{
			name: "a required tool is missing", tools: "required", args: sample + " -run NeedsATool",
			wantEnd: "FAILED: " + sample + " TestNeedsATool\n0 passed, 1 failed, 0 skipped\n", fails: true,
		},
		{
			name: "the first of two groups fails", args: sample + " -run Fails -- -C testdata/sample -run Passes",
			wantEnd: "FAILED: " + sample + " TestFails\n1 passed, 1 failed, 0 skipped\n", fails: true,
		},
		{
			name: "a repeated test fails once", args: sample + " -run BreaksOnce -count 2",
			wantEnd: "FAILED: " + sample + " TestBreaksOnce\n1 passed, 1 failed, 0 skipped\n", fails: true,
		},
		{name: "no test matches", args: sample + " -run Nothing", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(installed.Env, c.tools)
			var out strings.Builder
			err := report(t.Context(), strings.Fields(c.args), &out)
			if (err != nil) != c.fails || !strings.HasSuffix(out.String(), c.wantEnd) {
				t.Errorf("error: %v; the output is\n%s\nwant it to end with\n%s", err, &out, c.wantEnd)
			}
		})
	}
}
