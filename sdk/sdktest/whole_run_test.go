package sdktest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestARetryWithoutAPathMeansTheRun(t *testing.T) {
	job, flow := heddle.NewKind[int, heddle.None]("job"), heddle.NewFlowKind[int, heddle.None]("flow")
	retries := map[string]func(*sdktest.Run, ...string){
		"Retry": (*sdktest.Run).Retry, "RetryFresh": (*sdktest.Run).RetryFresh, "RetryDownstream": (*sdktest.Run).RetryDownstream,
	}
	for name, retry := range retries {
		graph := heddle.NewWorkflow("graph")
		graph.Add(job.Job(0))
		for shape, work := range map[string]heddle.Work{"job": job.Job(0), "flow": flow.Job(0), "graph": graph} {
			t.Run(name+" of a "+shape, func(t *testing.T) {
				e, fault := sdktest.New(t), heddle.NoRetry(errors.New("broken"))
				job.Do(e, func(context.Context, int) error { return fault })
				flow.Do(e, func(*heddle.Flow, int) error { return fault })
				run := e.Submit(work)
				e.Drain()
				fault = nil
				retry(run)
				e.Drain()
				run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
			})
		}
	}
}

// As after a cancel, the messages of a flow that its deadline has ended start no other run.
func TestADeadlineBeforeTheFirstRoundStartsNoRun(t *testing.T) {
	e := sdktest.New(t)
	flow, item := heddle.NewFlowKind[int, heddle.None]("flow"), heddle.NewSignal[int]("item")
	flow.Do(e, func(*heddle.Flow, int) error { return nil })
	e.PutLimit(heddle.Limit{Match: "queue/default", Rate: 1, Per: 24 * time.Hour})
	e.Submit(flow.Job(0))
	e.Drain()
	var run *sdktest.Run
	for i := range 2 {
		var err error
		run, err = sdktest.PostOrStart(e, item, flow.Job(0, heddle.JobOptions{Unique: "key", Deadline: time.Hour}), i)
		if err != nil {
			t.Fatal(err)
		}
	}
	e.Advance(time.Hour + time.Minute)
	run.Want(map[string]heddle.Outcome{"": heddle.Failed})
	if last := e.Find("key"); last.ID() != run.ID() {
		t.Errorf("run %s has started after %s", last.ID(), run.ID())
	}
}
