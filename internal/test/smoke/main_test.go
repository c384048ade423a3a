// Package smoke has one end-to-end test for each main use of Heddle, so that "make test" notices if one of them breaks.
// The module test covers them in depth.
package smoke

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestMain(m *testing.M) {
	if node := os.Getenv(nodeEnv); node != "" {
		if err := runNode(node); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(pgtest.Main(m))
}

// startEngine starts an engine on a new database, and returns its host and port.
func startEngine(t *testing.T) string {
	t.Helper()
	config := embedded.Config(enginetest.Database(t))
	config.Logger = logger(t)
	return embedded.Start(t, config).Addr()
}

func logger(t *testing.T) *slog.Logger { return slog.New(slog.NewTextHandler(t.Output(), nil)) }

func newClient(t *testing.T, addrs ...string) *heddle.Client {
	t.Helper()
	config := heddle.ClientConfig{RetryFor: await.Patience, Logger: logger(t)}
	for _, addr := range addrs {
		config.Addrs = append(config.Addrs, "http://"+addr)
	}
	client, err := heddle.NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// runWorker runs a worker until the test ends.
func runWorker(t *testing.T, worker *heddle.Worker) {
	stopped := make(chan error, 1)
	go func() { stopped <- worker.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := await.Receive(t, "the worker stops", stopped); err != nil {
			t.Errorf("worker: %v", err)
		}
	})
}

func submit(t *testing.T, client *heddle.Client, work heddle.Work) *heddle.Run {
	t.Helper()
	run, err := client.Submit(t.Context(), work)
	if err != nil {
		t.Fatal(err)
	}
	return run
}

// wantOutcome waits until the node at a path has finished. The empty path is the whole run.
func wantOutcome(t *testing.T, run *heddle.Run, path string, want heddle.Outcome) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if got, err := run.Wait(ctx, path); err != nil || got != want {
		t.Fatalf("the outcome of %q is %v, want %v; error: %v", path, got, want, err)
	}
}

func named(name string) heddle.JobOptions { return heddle.JobOptions{Name: name} }
