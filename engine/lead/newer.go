package lead

import (
	"context"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// refuseNewer answers the submissions with what the cluster does not use yet, and
// returns the others with their places.
func (w *Leader) refuseNewer(ctx context.Context, subs []model.Submission, out []model.Submitted) (rest []model.Submission, at []int) {
	for i := range subs {
		if err := w.may(ctx, &subs[i]); err != nil {
			out[i] = model.Submitted{ID: subs[i].ID, Err: err}
			continue
		}
		rest, at = append(rest, subs[i]), append(at, i)
	}
	return rest, at
}

// allowNewer lets programs that submit in their own transactions know what all engines
// understand.
func (w *Leader) allowNewer(ctx context.Context) {
	loop := w.loop("announcement of features")
	said := bounds.Engine{MaxBody: w.cfg.Limits.MaxBody, MaxNodes: w.cfg.Limits.MaxNodes, LooksAgain: true}
	used := func(f *feature) func() error { return func() error { return w.uses(ctx, f) } }
	for _, f := range []struct {
		may  func() error
		said *bool
	}{
		{used(&w.features.unique), &said.Unique}, {used(&w.features.limits), &said.Limits}, {used(&w.features.waits), &said.Waits},
		{func() error { return w.allCan(ctx, freeOnFailure) }, &said.Frees}, {func() error { return w.mayFlows(ctx) }, &said.Flows},
		{func() error { return w.mayTag(ctx) }, &said.Tags},
		{func() error { return w.mayUse(ctx, fsm.AbilitiesJSON, "submissions from SQL") }, &said.JSON},
	} {
		for f.may() != nil {
			if !pace.Wait(ctx, nil, raiseTime) {
				return
			}
		}
		*f.said = true
		for {
			again, stop := loop.try(ctx, func() error { return w.store.PublishLimits(ctx, said) })
			if stop {
				return
			}
			if !again {
				break
			}
		}
	}
}
