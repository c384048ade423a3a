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
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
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
		fmt.Printf("run %d of %d: %d passed, %d failed, in %v\n", run, runs, result.passed, len(result.failures), time.Since(began).Round(time.Second))
		for _, failure := range result.failures {
			file, err := failure.save(logs)
			if err != nil {
				return err
			}
			fmt.Printf("  %s: see %s\n", failure.test, file)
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
func runTests(ctx context.Context, testArgs []string) (*runResult, error) {
	cmd := exec.CommandContext(ctx, "go", append([]string{"test", "-json", "-count=1", "-shuffle=on"}, testArgs...)...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // go then waits for the tests that it has started
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	result, err := readRun(events)
	if err != nil {
		return nil, errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	err = cmd.Wait()
	switch {
	case len(result.failures) > 0:
		return result, nil
	case err != nil:
		return nil, fmt.Errorf("go test: %w", err)
	case result.passed == 0:
		return nil, errors.New("no test has run; check the packages and -run")
	}
	return result, nil
}
