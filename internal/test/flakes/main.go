// Command flakes finds the tests that fail by chance. It runs "go test" again and again, with
// the tests shuffled and the processors busy, and counts the failures of each test.
//
//	flakes [-runs 10] [-busy N] [-logs DIR] -- [flags and packages for go test]
//
// The goroutines that keep the processors busy end with the program.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/internal/test/testrun"
)

func main() {
	runs := flag.Int("runs", 10, "how often the tests run")
	busy := flag.Int("busy", runtime.NumCPU(), "how many processors to keep busy meanwhile")
	logs := flag.String("logs", "flakes", "the directory for the output of the tests that fail")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := findFlakes(ctx, *runs, *busy, *logs, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "flakes:", err)
		os.Exit(1)
	}
}

// findFlakes prints a line for each run, and then the counts. It returns an error if any test has failed.
func findFlakes(ctx context.Context, runs, busy int, logs string, testArgs []string) error {
	if runs < 1 {
		return fmt.Errorf("-runs is %d; set it to 1 or more", runs)
	}
	if busy < 0 {
		return fmt.Errorf("-busy is %d; set it to 0 or more", busy)
	}
	keepBusy(busy)
	counts := newTally()
	for run := 1; run <= runs; run++ {
		began := time.Now()
		result, err := runTests(ctx, testArgs)
		if ctx.Err() != nil { // the tests that were interrupted have not failed
			break
		}
		if err != nil {
			return err
		}
		counts.add(result)
		fmt.Printf("run %d of %d: %d passed, %d failed, in %v\n", run, runs, result.Passed, len(result.Failures), time.Since(began).Round(time.Second))
		for _, failure := range result.Failures {
			file, err := save(failure, logs)
			if err != nil {
				return err
			}
			fmt.Printf("  %s: see %s\n", failure.Test, file)
		}
	}
	fmt.Print(counts)
	if len(counts.failures) > 0 {
		return errors.New("tests have failed")
	}
	return context.Cause(ctx)
}

// keepBusy starts goroutines that each use up a processor.
func keepBusy(processors int) {
	runtime.GOMAXPROCS(processors + 1) // one more reads the output of the tests
	for range processors {
		go func() {
			for { //nolint:staticcheck // this loop exists to keep a processor busy
			}
		}()
	}
}

// runTests runs "go test" once.
func runTests(ctx context.Context, testArgs []string) (*testrun.Result, error) {
	return testrun.Run(ctx, slices.Concat([]string{"-count=1", "-shuffle=on"}, testArgs), io.Discard)
}

// save writes the output of a failed test to a new file in dir, and returns its path.
func save(failure testrun.Failure, dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(dir, path.Base(failure.Test.Package)+"-"+failure.Test.Name+"-*.log")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(failure.Output)
	return file.Name(), errors.Join(err, file.Close())
}
