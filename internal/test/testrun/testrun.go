// Package testrun runs "go test" and collects its results, for the commands testreport and flakes.
package testrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
)

// TestID names a top-level test. Without a name, it stands for what its package does outside the tests.
type TestID struct{ Package, Name string }

func (id TestID) String() string {
	return id.Package + " " + cmp.Or(id.Name, "(the build, or code outside the tests)")
}

// Failure is a test that has failed.
type Failure struct {
	Test TestID
	// Output begins with what the package has printed, such as the seed of the shuffle.
	Output string
}

// Result is what one run of "go test" has found. Subtests count as part of their test.
type Result struct {
	Passed, Skipped int
	Failures        []Failure
	// MissingTools has the tests that were skipped, entirely or in part, because a program is not installed.
	MissingTools map[TestID]string
}

// Run runs "go test" with these flags and packages. The flag -C may be anywhere. As each package finishes,
// Run writes one line to progress, or the output of the tests that have failed.
//
// A test that fails is no error. It is an error if "go test" fails for another reason, or finds no test.
func Run(ctx context.Context, args []string, progress io.Writer) (*Result, error) {
	cmd := exec.CommandContext(ctx, "go", "test", "-json")
	if i := slices.Index(args, "-C"); i >= 0 && i+1 < len(args) {
		cmd.Dir, args = args[i+1], slices.Concat(args[:i], args[i+2:])
	}
	cmd.Args = slices.Concat(cmd.Args, args)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // go then waits for the tests that it has started
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	result, err := read(events, progress)
	if err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	err = cmd.Wait()
	switch {
	case len(result.Failures) > 0:
		return result, nil
	case err != nil:
		return nil, fmt.Errorf("go test: %w", err)
	case result.Passed+len(result.MissingTools) == 0:
		return nil, errors.New("no test has run; check the packages and -run")
	}
	return result, nil
}
