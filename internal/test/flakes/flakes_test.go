//go:build slow

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/test/testrun"
)

// module has a package for each way in which a run can fail. Its skipped test and its paused one must not count as failures.
var module = map[string]string{
	"go.mod": "module m\n",
	"mixed/x_test.go": `package mixed
		import ("os"; "testing")
		func TestGood(t *testing.T) { t.Log("all is well") }
		func TestBad(t *testing.T) {
			t.Run("one", func(t *testing.T) { t.Error("first reason") })
			t.Run("two", func(t *testing.T) { t.Error("second reason") })
		}
		func TestFailsOnce(t *testing.T) {
			if os.Mkdir("seen", 0o700) == nil { t.Error("by chance") }
		}`,
	"exits/x_test.go": `package exits
		import ("os"; "testing")
		func TestExits(t *testing.T) { println("last words"); os.Exit(3) }
		func TestWaitsForItsTurn(t *testing.T) { t.Parallel() }
		func TestSkipped(t *testing.T) { t.Skip() }`,
	"broken/x_test.go": `package broken
		var _ = missingName`,
}

func TestFailuresAreCountedAndKept(t *testing.T) {
	rounds.Usual(t)
	t.Chdir(t.TempDir())
	for name, text := range module {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	counts := newTally()
	var logs strings.Builder
	for range 2 {
		result, err := runTests(t.Context(), []string{"-vet=off", "./..."})
		if err != nil {
			t.Fatal(err)
		}
		counts.add(result)
		for _, failure := range result.Failures {
			logs.WriteString(savedOutput(t, failure))
		}
	}

	const want = `0 of 2 runs passed
   2 failed: m/broken (the build, or code outside the tests)
   2 failed: m/exits TestExits
   2 failed: m/mixed TestBad
   1 failed: m/mixed TestFailsOnce
`
	if got := counts.String(); got != want {
		t.Errorf("the counts are\n%swant\n%s", got, want)
	}
	for _, part := range []string{"-test.shuffle ", "first reason", "second reason", "by chance", "last words", "missingName"} {
		if !strings.Contains(logs.String(), part) {
			t.Errorf("the logs lack %q:\n%s", part, &logs)
		}
	}
	if strings.Contains(logs.String(), "all is well") {
		t.Errorf("the logs have the output of a test that passed:\n%s", &logs)
	}
	if _, err := runTests(t.Context(), []string{"-vet=off", "-run", "Misspelled", "./mixed"}); err == nil {
		t.Error("a run without any test has passed")
	}
}

func savedOutput(t *testing.T, f testrun.Failure) string {
	t.Helper()
	file, err := save(f, "logs")
	if err != nil {
		t.Fatal(err)
	}
	output, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(output)
}
