package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var insertRow = heddle.NewKind[int, int]("insert row")

// rowsWorkflow has one job for each row, which is named by its number.
func rowsWorkflow(rows int, opts heddle.JobOptions) *heddle.Workflow {
	wf := heddle.NewWorkflow("rows")
	for row := range rows {
		opts.Name = fmt.Sprint("row-", row)
		wf.Add(insertRow.Job(row, opts))
	}
	return wf
}

func TestHandleManyGetsTheDueJobs(t *testing.T) {
	e := sdktest.New(t)
	followUp := heddle.NewKind[int, int]("follow up")
	sdktest.Stub(e, followUp, 0)
	var calls [][]int
	insertRow.HandleMany(e, heddle.ManyOptions{MaxCount: 3, MaxDelay: time.Hour}, func(_ context.Context, items []*heddle.Item[int, int]) error {
		var rows []int
		for _, item := range items {
			rows = append(rows, item.Args)
			item.Result = 10 * item.Args
			switch {
			case item.Args == 0:
				heddle.Then(item.Context).Add(followUp.Job(0, heddle.JobOptions{Name: "next"}))
			case item.Args == 1 && heddle.JobInfo(item.Context).Attempt == 1:
				item.Err = errors.New("locked")
			case item.Args == 2:
				item.Err = heddle.Skip("duplicate")
			case item.Args == 3:
				item.Err = heddle.NoRetry(errors.New("invalid"))
			}
		}
		calls = append(calls, rows)
		return nil
	})
	run := e.Submit(rowsWorkflow(5, heddle.JobOptions{}))
	e.Drain()
	run.Want(map[string]heddle.Outcome{
		"row-0": heddle.Succeeded, "next": heddle.Succeeded, "row-1": heddle.Succeeded, "row-2": heddle.Skipped, "row-3": heddle.Failed, "row-4": heddle.Succeeded,
	})
	if got, want := fmt.Sprint(calls), "[[0 1 2] [3 4] [1]]"; got != want {
		t.Errorf("calls: got %s, want %s", got, want)
	}
	if got := sdktest.Result(run, insertRow, "row-4"); got != 40 {
		t.Errorf("result of row 4: got %d, want 40", got)
	}
}

func TestHandleManySucceedsDespiteACancel(t *testing.T) {
	e := sdktest.New(t)
	run := e.Submit(rowsWorkflow(2, heddle.JobOptions{}))
	insertRow.HandleMany(e, heddle.ManyOptions{}, func(ctx context.Context, _ []*heddle.Item[int, int]) error {
		run.Cancel("row-0")
		return ctx.Err()
	})
	e.Drain()
	run.Want(map[string]heddle.Outcome{"row-0": heddle.Succeeded, "row-1": heddle.Succeeded})
}

func TestHandleManyTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := sdktest.New(t)
		insertRow.HandleMany(e, heddle.ManyOptions{}, func(ctx context.Context, _ []*heddle.Item[int, int]) error {
			<-ctx.Done()
			return ctx.Err()
		})
		start := e.Now()
		run := e.Submit(rowsWorkflow(2, heddle.JobOptions{Timeout: time.Minute, Retry: &heddle.Retry{Attempts: 1}}))
		e.Drain()
		for _, path := range []string{"row-0", "row-1"} {
			if err := run.Err(path); !errors.Is(err, heddle.ErrTimeout) {
				t.Errorf("%s: got %v, want ErrTimeout", path, err)
			}
		}
		if took := e.Now().Sub(start); took != time.Minute {
			t.Errorf("the call took %v, want a minute", took)
		}
	})
}

func TestHandleManyShrinksTheGroupsOfRetries(t *testing.T) {
	for attempts, want := range map[int]string{1: "[100]", 2: "[100 1]", 5: "[100 50 25 12 1]"} {
		e := sdktest.New(t)
		largest := make([]int, 2*attempts)
		insertRow.HandleMany(e, heddle.ManyOptions{}, func(_ context.Context, items []*heddle.Item[int, int]) error {
			for _, item := range items {
				i := heddle.JobInfo(item.Context).Attempt - 1
				largest[i] = max(largest[i], len(items))
			}
			return errors.New("bad row")
		})
		run := e.Submit(rowsWorkflow(100, heddle.JobOptions{Retry: &heddle.Retry{Attempts: attempts, Delays: []time.Duration{time.Second}}}))
		e.Drain()
		run.Retry("")
		e.Drain()
		same(t, "group sizes before and after a manual retry", []string{fmt.Sprint(largest[:attempts]), fmt.Sprint(largest[attempts:])}, want, want)
	}
}
