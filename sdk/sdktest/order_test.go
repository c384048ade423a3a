package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// recordStarts handles the kind number, and returns the times of its attempts since now. attempt gets their count.
func recordStarts(e *sdktest.Engine, attempt func(count int) error) *[]time.Duration {
	var starts []time.Duration
	begin := e.Now()
	number.Handle(e, func(context.Context, int) (int, error) {
		starts = append(starts, e.Now().Sub(begin))
		return 0, attempt(len(starts))
	})
	return &starts
}

func wantStarts(t *testing.T, got *[]time.Duration, want ...time.Duration) {
	t.Helper()
	if !slices.Equal(*got, want) {
		t.Errorf("the attempts started at %v, want %v", *got, want)
	}
}

// addGate adds the approval "gate", which fails and succeeds when the test says so.
func addGate(wf *heddle.Workflow) *heddle.Node {
	return wf.Add(heddle.Approval{Title: "Continue?"}.Wait(0, heddle.JobOptions{Name: "gate"}))
}

func TestDelayCountsFromTheFirstRelease(t *testing.T) {
	e := sdktest.New(t)
	starts := recordStarts(e, func(int) error { return heddle.NoRetry(errors.New("down")) })
	run := e.Submit(number.Job(0, heddle.JobOptions{Delay: 3 * time.Hour}))
	e.Advance(time.Hour)
	run.Cancel()
	run.Retry()
	e.Advance(4 * time.Hour)
	run.Retry()
	e.Drain()
	wantStarts(t, starts, 3*time.Hour, 5*time.Hour)
}

func TestTimeLimitsRestartAfterAWaitForUpstreamWork(t *testing.T) {
	e := sdktest.New(t)
	starts := recordStarts(e, func(int) error { return nil })
	wf := heddle.NewWorkflow("limits")
	wf.Add(number.Job(0, heddle.JobOptions{Deadline: time.Hour, WaitTimeout: time.Minute})).After(addGate(wf).On(heddle.Always))
	run := e.Submit(wf)
	run.Cancel("gate")
	run.Retry("gate")
	e.Advance(2 * time.Hour)
	run.Approve("gate", heddle.Decision{})
	e.Drain()
	wantStarts(t, starts, 2*time.Hour)
}

func TestBackoffOutlastsAWaitForUpstreamWork(t *testing.T) {
	e := sdktest.New(t)
	var run *sdktest.Run
	starts := recordStarts(e, func(count int) error {
		switch count {
		case 1:
			return heddle.RetryAfter(errors.New("busy"), time.Hour)
		case 2: // the other job, during that backoff
			run.Retry("gate")
		}
		return nil
	})
	wf := heddle.NewWorkflow("backoff")
	wf.Add(number.Job(0)).After(addGate(wf).On(heddle.Always))
	wf.Add(number.Job(1, heddle.JobOptions{Delay: time.Minute}))
	run = e.Submit(wf)
	run.Cancel("gate")
	e.Drain()
	wantStarts(t, starts, 0, time.Minute)
	run.Approve("gate", heddle.Decision{})
	e.Drain()
	wantStarts(t, starts, 0, time.Minute, time.Hour)
}

func TestObsoleteFlowKeepsItsMark(t *testing.T) {
	e := sdktest.New(t)
	recordStarts(e, func(int) error { return nil })
	refund := heddle.NewFlowKind[int, int]("obsolete.refund")
	refund.Handle(e, func(f *heddle.Flow, _ int) (int, error) {
		f.Undo(func() error {
			_, err := number.Start(f, 0).Get()
			return err
		})
		return 0, errors.New("down")
	})
	wf := heddle.NewWorkflow("marks")
	wf.Add(refund.Job(0, heddle.JobOptions{Name: "refund"})).After(addGate(wf).On(heddle.Failed))
	run := e.Submit(wf)
	want := func(outcome heddle.Outcome) {
		t.Helper()
		e.Drain()
		run.Want(map[string]heddle.Outcome{"refund": outcome})
		if got := run.Mark("refund"); got != heddle.MarkUndone {
			t.Errorf("the mark is %q, want %q", got, heddle.MarkUndone)
		}
	}
	run.Reject("gate", "no")
	want(heddle.Failed)
	run.Retry()
	want(0)
	run.Approve("gate", heddle.Decision{})
	want(heddle.Skipped)
}
