package lead

import (
	"context"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// refuseUnsupported answers the submissions with what the cluster does not use yet, and
// returns the others with their places.
func (l *Leader) refuseUnsupported(ctx context.Context, subs []model.Submission, results []model.Submitted) (accepted []model.Submission, indexes []int) {
	for i := range subs {
		if err := l.requireFeaturesOf(ctx, &subs[i]); err != nil {
			results[i] = model.Submitted{ID: subs[i].ID, Err: err}
			continue
		}
		accepted, indexes = append(accepted, subs[i]), append(indexes, i)
	}
	return accepted, indexes
}

// publishFeatures lets programs that submit in their own transactions know what all engines
// understand.
func (l *Leader) publishFeatures(ctx context.Context) {
	loop := l.newLoop("announcement of features")
	said := bounds.Engine{MaxBody: l.cfg.Limits.MaxBody, MaxNodes: l.cfg.Limits.MaxNodes, LooksAgain: true}
	used := func(f *feature) func() error { return func() error { return l.requireFeature(ctx, f) } }
	for _, f := range []struct {
		may  func() error
		said *bool
	}{
		{used(&l.features.unique), &said.Unique}, {used(&l.features.limits), &said.Limits}, {used(&l.features.waits), &said.Waits},
		{func() error { return l.requireFirstLevel(ctx, freeOnFailureDescription) }, &said.Frees}, {func() error { return l.requireFlows(ctx) }, &said.Flows},
		{func() error { return l.requireTags(ctx) }, &said.Tags},
		{func() error { return l.requireLevel(ctx, fsm.AbilitiesJSON, "submissions from SQL") }, &said.JSON},
	} {
		for f.may() != nil {
			if !pace.Wait(ctx, nil, featureTimeout) {
				return
			}
		}
		*f.said = true
		for {
			failed, stop := loop.try(ctx, func() error { return l.store.PublishLimits(ctx, said) })
			if stop {
				return
			}
			if !failed {
				break
			}
		}
	}
}
