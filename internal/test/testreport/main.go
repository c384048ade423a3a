// Command testreport runs "go test" once for each group of arguments, and ends with a summary of all of them.
// Unlike "go test", it names the tests that were skipped because a program is not installed.
//
//	testreport [-C DIR] FLAGS PACKAGES [-- [-C DIR] FLAGS PACKAGES]...
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/heddle-io/heddle/internal/test/testrun"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := report(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

// report returns an error if any test has failed.
func report(ctx context.Context, args []string, out io.Writer) error {
	total := &testrun.Result{MissingTools: map[testrun.TestID]string{}}
	for len(args) > 0 {
		end := slices.Index(args, "--")
		if end < 0 {
			end = len(args)
		}
		result, err := testrun.Run(ctx, args[:end], out)
		if err != nil {
			return err
		}
		total.Passed += result.Passed
		total.Skipped += result.Skipped
		total.Failures = append(total.Failures, result.Failures...)
		maps.Copy(total.MissingTools, result.MissingTools)
		args = args[min(end+1, len(args)):]
	}
	writeSummary(out, total)
	if len(total.Failures) > 0 {
		return errors.New("tests have failed")
	}
	return nil
}

func writeSummary(out io.Writer, result *testrun.Result) {
	fmt.Fprintln(out)
	skipped := map[string][]string{} // the tests, by the beginning of their line
	for test, tool := range result.MissingTools {
		line := fmt.Sprintf("SKIPPED because %s is not installed: %s", tool, test.Package)
		skipped[line] = append(skipped[line], test.Name)
	}
	for _, line := range slices.Sorted(maps.Keys(skipped)) {
		const maxNames = 3
		if tests := skipped[line]; len(tests) > maxNames {
			fmt.Fprintf(out, "%s, %d tests\n", line, len(tests))
		} else {
			fmt.Fprintln(out, line, strings.Join(slices.Sorted(slices.Values(tests)), " "))
		}
	}
	if result.Skipped > len(result.MissingTools) {
		fmt.Fprintln(out, "Tests that only have a large size are skipped, except in make test-large.")
	}
	for _, failure := range result.Failures {
		fmt.Fprintln(out, "FAILED:", failure.Test)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", result.Passed, len(result.Failures), result.Skipped)
}
