package store

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

func TestWhichCommandsWaitForChunks(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	type send func(ctx context.Context, id uid.Workflow, batch, job dag.ID) error
	second := func(_ any, err error) error { return err }
	third := func(_, _ any, err error) error { return err }
	step := func(action heddlev1.Action) send {
		return func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			op := &model.Operation{ID: newID(), Request: &heddlev1.OperationServiceStartRequest{Action: action}}
			return second(s.Store.Operate(ctx, reign, op, &OperationStep{Jobs: []uid.Job{{Workflow: id, Node: int32(job)}}}))
		}
	}
	commands := map[string]struct {
		waits bool
		send  send
	}{
		"cancel a job": {true, func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			return second(s.Cancel(ctx, reign, id, job, false, nil))
		}},
		"retry": {true, func(ctx context.Context, id uid.Workflow, _, _ dag.ID) error {
			return third(s.Retry(ctx, reign, id, model.Retry{}, nil))
		}},
		"plan a retry": {true, func(ctx context.Context, id uid.Workflow, _, _ dag.ID) error {
			return third(s.DryRun(&model.Plan{}).Retry(ctx, reign, id, model.Retry{}, nil))
		}},
		"rerun": {true, func(ctx context.Context, id uid.Workflow, batch, _ dag.ID) error {
			return third(s.Rerun(ctx, reign, id, model.Rerun{Nodes: []dag.ID{batch}}, nil))
		}},
		"dismiss": {true, func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			return third(s.Dismiss(ctx, reign, id, model.Dismissal{Node: job}, nil))
		}},
		"give up": {true, func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			return second(s.GiveUp(ctx, reign, id, job))
		}},
		"run now": {true, func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			return second(s.RunNow(ctx, reign, uid.Job{Workflow: id, Node: int32(job)}, nil))
		}},
		"bulk retry":     {true, step(heddlev1.Action_ACTION_RETRY)},
		"bulk dismissal": {true, step(heddlev1.Action_ACTION_DISMISS)},
		"cancel the run": {false, func(ctx context.Context, id uid.Workflow, _, _ dag.ID) error {
			return second(s.Cancel(ctx, reign, id, dag.Root, false, nil))
		}},
		"cancel a batch": {false, func(ctx context.Context, id uid.Workflow, batch, _ dag.ID) error {
			return second(s.Cancel(ctx, reign, id, batch, false, nil))
		}},
		"pause": {false, func(ctx context.Context, id uid.Workflow, _, _ dag.ID) error {
			return second(s.SetPaused(ctx, reign, id, true))
		}},
		"leave out": {false, func(ctx context.Context, id uid.Workflow, _, job dag.ID) error {
			return third(s.LeaveOut(ctx, reign, id, model.LeaveOut{Jobs: []dag.ID{job}}, nil))
		}},
	}
	for name, command := range commands {
		t.Run(name, func(t *testing.T) {
			scene := newRetryScene(t, s, reign, "B(a b c d) x", "a- b- c- d-", 2)
			scene.ok(third(s.Retry(t.Context(), reign, scene.id, model.Retry{}, nil)))
			batch, job := scene.ids["B"], scene.ids["d"]
			err := command.send(t.Context(), scene.id, batch, job)
			if command.waits != errors.Is(err, model.ErrBeingUpdated) || !command.waits && err != nil {
				t.Errorf("before the chunks, the command returns %v; want it to wait: %t", err, command.waits)
			}
			scene.ok(scene.drain())
			if err := command.send(t.Context(), scene.id, batch, job); errors.Is(err, model.ErrBeingUpdated) {
				t.Errorf("after the chunks, the command returns %v", err)
			}
		})
	}
}

func TestAJobThatAwaitsItsResetHasNoResult(t *testing.T) {
	t.Parallel()
	b := newLargeBatch(t)
	b.end(largeBatchJobs, model.EndSucceeded)
	wantFinished := func(when string, want ...int32) {
		t.Helper()
		var withResults, ended []int32
		b.check(b.s.Views.Results(t.Context(), model.ResultsQuery{Workflow: b.id}, func(page *heddlev1.ResultsResponse) error {
			for _, result := range page.GetResults() {
				withResults = append(withResults, result.GetNode())
			}
			return nil
		}))
		for node := range int32(largeBatchJobs) {
			state, err := b.s.NodeState(t.Context(), b.id, dag.ID(node+1))
			b.check(err)
			if state.GetEnded() {
				ended = append(ended, node+1)
			}
		}
		if !slices.Equal(withResults, want) || !slices.Equal(ended, want) {
			t.Errorf("%s, the jobs %v have results and %v have finished, want %v", when, withResults, ended, want)
		}
	}
	b.retry(6)
	wantFinished("after a retry", 2, 4, 6, 8, 10, 12)
	b.wantOpen(1, 3, 5, 7, 9, 11)
	for node := int32(1); node < largeBatchJobs; node += 2 {
		b.end(node, model.EndSucceeded)
	}
	_, _, err := b.s.Rerun(t.Context(), b.reign, b.id, model.Rerun{Nodes: []dag.ID{dag.Root}}, nil)
	b.check(err)
	wantFinished("after a rerun")
	b.step()
	b.end(1, model.EndSucceeded)
	wantFinished("after its first chunk", 1)
}

func TestASkippedJobThatAwaitsItsResetHasNotFinished(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	scene := newRetryScene(t, s, reign, "x B(a b c d)<x", "x-", 2)
	_, _, err := s.Retry(t.Context(), reign, scene.id, model.Retry{}, nil)
	scene.ok(err)
	if state, err := s.NodeState(t.Context(), scene.id, scene.ids["d"]); err != nil || state.GetEnded() {
		t.Errorf("after the retry of its dependency, the job's state is %v, %v", state, err)
	}
}

func TestACancellationByTagWaitsForRunsWithoutThatTag(t *testing.T) {
	t.Parallel()
	b := newLargeBatch(t)
	b.retry(6)
	byTag := &heddlev1.Selection{Filter: &heddlev1.JobFilter{Tag: new("customer/1")}}
	runs, err := b.s.RunsBeingUpdated(t.Context(), heddlev1.Action_ACTION_CANCEL, byTag)
	if err != nil || !slices.Contains(runs, b.id) {
		t.Errorf("the cancellation waits for %v, %v; want %s, whose jobs may have the tag", runs, err, b.id)
	}
}

func TestOnlyALargeBatchThatFailsFastHoldsItsRun(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for limit, wantHeld := range map[int32]bool{3: true, 4: false} {
		scene := newRetryScene(t, s, reign, "B&(a b c d) x", "x+", limit)
		(&largeBatch{t: t, s: s, reign: reign, id: scene.id}).end(int32(scene.ids["a"]), model.EndFailed)
		held, err := s.Cancelling(t.Context())
		scene.ok(err)
		if slices.Contains(held, scene.id) != wantHeld {
			t.Errorf("with a cascade limit of %d, the held runs are %v; want %s among them: %t", limit, held, scene.id, wantHeld)
		}
		scene.wantRuns("")
	}
}

func TestAPartialRetryOfABatchThatHasFailedFast(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, limit := range []int32{0, 2} {
		for retried, wantRuns := range map[string]string{
			"b c d": "b c d",     // the omitted failure keeps the batch stopped, but does not stop these again
			"a b c": "a b c d e", // no failure remains, so the stopped jobs resume
		} {
			scene := newRetryScene(t, s, reign, "B&(a b c d e)", "a-", limit)
			_, _, err := s.Retry(t.Context(), reign, scene.id, model.Retry{Nodes: scene.nodes(retried)}, nil)
			scene.ok(err)
			scene.wantRuns(wantRuns)
		}
	}
}
