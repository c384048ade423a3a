package sdktest_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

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
