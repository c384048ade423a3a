package sdk

import (
	"context"
	"errors"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// The test covers every request about a run that the client of sdktest serves.
func TestSdktestAgreesAboutAQueuedRun(t *testing.T) {
	p := open(t)
	waiter := heddle.NewFlowKind[heddle.None, heddle.None]("waiter")
	requests := []struct {
		name string
		do   func(ctx context.Context, run *heddle.Run, flow, wait string) error
	}{
		{"Get", func(ctx context.Context, run *heddle.Run, _, _ string) error {
			_, err := run.Get(ctx)
			return err
		}},
		{"Progress", func(ctx context.Context, run *heddle.Run, flow, _ string) error {
			_, err := run.Progress(ctx, flow)
			return err
		}},
		{"Published", func(ctx context.Context, run *heddle.Run, flow, _ string) error {
			return run.Published(ctx, flow, new(int))
		}},
		{"WatchPublished", func(ctx context.Context, run *heddle.Run, flow, _ string) error {
			for err := range run.WatchPublished(ctx, flow, new(int)) {
				return err
			}
			return nil
		}},
		{"Post", func(ctx context.Context, run *heddle.Run, flow, _ string) error {
			return bell.Post(ctx, run, 1, heddle.PostOptions{Path: flow})
		}},
		{"Send", func(ctx context.Context, run *heddle.Run, _, wait string) error { return bell.Send(ctx, run, wait, 1) }},
		{"Cancel of a path", func(ctx context.Context, run *heddle.Run, _, _ string) error { return run.Cancel(ctx, "wait") }},
		{"Cancel", func(ctx context.Context, run *heddle.Run, _, _ string) error { return run.Cancel(ctx) }},
	}
	shapes := map[string]func(key string) (work heddle.Work, flow, wait string){
		"a flow": func(key string) (heddle.Work, string, string) {
			return waiter.Job(heddle.None{}, heddle.JobOptions{Unique: key, OnConflict: heddle.ConflictRunAgain}), "", "wait"
		},
		"a workflow": func(key string) (heddle.Work, string, string) {
			wf := heddle.NewWorkflow("queued", heddle.WorkflowOptions{Unique: key, OnConflict: heddle.ConflictRunAgain})
			wf.Add(waiter.Job(heddle.None{}, heddle.JobOptions{Name: "flow"}))
			wf.Add(bell.Wait(0, heddle.JobOptions{Name: "wait"}))
			return wf, "flow", "wait"
		},
	}
	for shape, build := range shapes {
		for _, request := range requests {
			ask := func(c *heddle.Client) error {
				work, flow, wait := build(shape + request.name)
				must(c.Submit(p.ctx, work))
				queued := must(c.Submit(p.ctx, work))
				if queued.Submitted() != "waits" {
					t.Fatalf("%s: the second run was %s", shape, queued.Submitted())
				}
				return request.do(p.ctx, queued, flow, wait)
			}
			onEngine, inMemory := ask(p.c), ask(sdktest.New(t).Client())
			if (onEngine == nil) != (inMemory == nil) || errors.Is(onEngine, heddle.ErrRefused) != errors.Is(inMemory, heddle.ErrRefused) {
				t.Errorf("%s, %s: an engine returns %v, but sdktest returns %v", shape, request.name, onEngine, inMemory)
			}
		}
	}
}
