package lead

import (
	"context"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// publishFeatures writes the size limits and the features in use to the database. Programs that submit inside their
// own transactions read them there. It waits for one feature after the other, and returns once all are published.
func (l *Leader) publishFeatures(ctx context.Context) {
	loop := l.newLoop("announcement of features")
	published := bounds.Engine{MaxBody: l.cfg.Limits.MaxBody, MaxNodes: l.cfg.Limits.MaxNodes, LooksAgain: true}
	for _, f := range []struct {
		flag    *bool
		require func() error
	}{
		{&published.Unique, func() error { return l.requireFeature(ctx, &l.features.unique) }},
		{&published.Limits, func() error { return l.requireFeature(ctx, &l.features.limits) }},
		{&published.Waits, func() error { return l.requireFeature(ctx, &l.features.waits) }},
		{&published.Frees, func() error { return l.requireFirstLevel(ctx, freeOnFailureDescription) }},
		{&published.Flows, func() error { return l.requireFlows(ctx) }},
		{&published.Tags, func() error { return l.requireTags(ctx) }},
		{&published.JSON, func() error { return l.requireLevel(ctx, fsm.AbilitiesJSON, "submissions from SQL") }},
		{&published.Together, func() error { return l.RequireRunWaits(ctx) }},
		{&published.UniqueByArgs, func() error { return l.requireLevel(ctx, fsm.AbilitiesLanguages, "unique_by_args") }},
	} {
		for f.require() != nil {
			if !pace.Wait(ctx, nil, featureTimeout) {
				return
			}
		}
		*f.flag = true
		for {
			failed, stop := loop.try(ctx, func() error { return l.store.PublishLimits(ctx, published) })
			if stop {
				return
			}
			if !failed {
				break
			}
		}
	}
}
