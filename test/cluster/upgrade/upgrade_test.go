package upgrade

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"flag"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

var oldBuild = flag.String("upgrade.old", "", "testdata/flows as record.sh has built it; default: a new build that acts like it")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestRecordedFlowsGoOn(t *testing.T) {
	newWorker := harness.Program(t, "test/cluster/upgrade/testdata/flows")
	oldWorker := cmp.Or(*oldBuild, "old:"+newWorker)
	recorded := strings.Split(strings.TrimSpace(string(read(t, "testdata/ledger.txt"))), "\n")
	for name, workers := range map[string][]string{
		"old workers": {oldWorker}, "old first": {oldWorker, newWorker}, "new first": {newWorker, oldWorker},
		"versioned": {"versioned:" + newWorker, oldWorker},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := startOnRecording(t)
			ledger := run(t, newWorker, append([]string{"-engine", url, "finish"}, workers...)...)
			for _, line := range recorded {
				i := slices.Index(ledger, line)
				if i < 0 {
					t.Errorf("the ledger lacks: %s", line)
					continue
				}
				ledger = slices.Delete(ledger, i, i+1)
			}
			for _, line := range ledger {
				t.Errorf("the ledger also has: %s", line)
			}
			checkMarks(t, url, len(workers) > 1)
			if name == "new first" || name == "versioned" {
				checkSince(t, run(t, newWorker, append([]string{"-engine", url, "since"}, workers...)...))
			}
		})
	}
}

// checkMarks checks the marks of the recorded flows, whose first rounds have said nothing about undo functions.
func checkMarks(t *testing.T, url string, mixed bool) {
	t.Helper()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	marks := map[string]heddle.Mark{
		"stopping": heddle.MarkUndone, "undoing": heddle.MarkUndone, "undo failed": heddle.MarkUndone, "cancelled later": heddle.MarkUndone,
		"undo fails later": heddle.MarkUndoFailed, "forced later": heddle.MarkUnsure, "stopping with a lost child": heddle.MarkUnsure,
		"child": "", "handled failure": "", "stuck": "",
	}
	for name, want := range marks {
		flow, err := client.Find(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		status, err := flow.Get(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		// If a new worker has counted the undo functions and an old one has begun to run them, the counts cannot be compared.
		uncounted := mixed && want == heddle.MarkUndone && strings.Contains(status.MarkReason, "but did not report how many")
		if status.Mark != want && !uncounted {
			t.Errorf("%q has the mark %q (%s), want %q", name, status.Mark, status.MarkReason, want)
		}
	}
}

// checkSince checks the ledger of flows that took a new branch before a worker with the old code got them.
func checkSince(t *testing.T, ledger []string) {
	t.Helper()
	succeeded := 0
	for _, line := range ledger {
		if strings.Contains(line, "branch false") {
			t.Errorf("the old branch has run: %s", line)
		}
		if strings.HasPrefix(line, "end ") && strings.Contains(line, "branch true") {
			succeeded++
		}
	}
	if succeeded != 3 {
		t.Errorf("%d of 3 flows have succeeded on the new branch:\n%s", succeeded, strings.Join(ledger, "\n"))
	}
}

// startOnRecording starts an engine on the recorded tables, and returns its URL.
func startOnRecording(t *testing.T) string {
	t.Helper()
	unpacked, err := gzip.NewReader(bytes.NewReader(read(t, "testdata/tables.sql.gz")))
	if err != nil {
		t.Fatal(err)
	}
	statements, err := io.ReadAll(unpacked)
	if err != nil {
		t.Fatal(err)
	}
	config := embedded.Config(pgtest.DSN(t))
	config.Adopt = true
	config.Retention = 100 * 365 * 24 * time.Hour // the recording gets older every day
	config.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	pgtest.Exec(t, config.Postgres, string(statements))
	e, err := engine.New(config)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return "http://" + e.Addr()
}

// run runs a program, and returns the lines that it has printed.
func run(t *testing.T, program string, args ...string) []string {
	t.Helper()
	process := exec.CommandContext(t.Context(), program, args...)
	process.Stderr = t.Output()
	out, err := process.Output()
	if err != nil {
		t.Fatalf("%s: %v", program, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
