package sdktest_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// Tests see what a handler tells, from all of its attempts.
func TestProgressAndLogs(t *testing.T) {
	e := sdktest.New(t)
	bill.Handle(e, func(ctx context.Context, order string) (int, error) {
		heddle.Logger(ctx).With("order", order).Warn("no mail yet")
		heddle.Progress(ctx, 1, 2, "charged")
		if heddle.JobInfo(ctx).Attempt == 1 {
			return 0, errors.New("no mail")
		}
		heddle.Progress(ctx, 2, 2, "mailed")
		return 1, nil
	})
	run := e.Submit(bill.Job("A-1"))
	e.Drain()
	if p := run.Progress(""); p != (heddle.JobProgress{Done: 2, Total: 2, Note: "mailed"}) {
		t.Errorf("progress %+v", p)
	}
	lines := run.Logs("")
	if len(lines) != 2 || lines[0].Attempt != 1 || lines[1].Attempt != 2 || lines[1].Level != slog.LevelWarn || lines[1].Text != "no mail yet order=A-1" {
		t.Errorf("lines %+v", lines)
	}
}

// The client and the run show the same sums as a real engine.
func TestProgressOfABatch(t *testing.T) {
	e := sdktest.New(t)
	scan := heddle.NewKind[int64, heddle.None]("scan")
	const broken = 10
	scan.Do(e, func(ctx context.Context, pages int64) error {
		heddle.Progress(ctx, 1, pages, "pages")
		if pages == broken {
			return heddle.NoRetry(errors.New("bad file"))
		}
		return nil
	})
	wf := heddle.NewWorkflow("import")
	files := wf.Batch("files", heddle.BatchOptions{Tolerance: heddle.Count(1)})
	files.Add(scan.Job(4, heddle.JobOptions{Name: "good"}))
	files.Add(scan.Job(broken, heddle.JobOptions{Name: "bad"}))
	files.Batch("later").Add(scan.Job(2, heddle.JobOptions{Delay: time.Hour}))
	run := submit(t, e.Client(), wf)
	shows := func(path string, want heddle.JobProgress) {
		t.Helper()
		got, err := run.Progress(t.Context(), path)
		if direct := e.Run(run.ID()).Progress(path); err != nil || got != want || direct != want {
			t.Errorf("progress of %q: %+v and %+v, %v; want %+v", path, got, direct, err, want)
		}
	}
	shows("", heddle.JobProgress{})
	e.Drain()
	shows("files/good", heddle.JobProgress{Done: 4, Total: 4, Note: "pages"})
	shows("files/later", heddle.JobProgress{})
	shows("files", heddle.JobProgress{Done: 4 + 1, Total: 4 + 10 + 7}) // the delayed job is expected to be average
	e.Advance(time.Hour)
	shows("", heddle.JobProgress{Done: 16, Total: 16})
	shows("files/bad", heddle.JobProgress{Done: 1, Total: 10, Note: "pages"})
}
