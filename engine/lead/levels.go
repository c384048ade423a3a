package lead

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// levelTimeout is how long a call waits for a level to come into use once all members have it. A new cluster needs a
// moment for that.
const levelTimeout = 2 * time.Second

// Level returns the level that every engine which may lead has. It does no I/O.
func (l *Leader) Level() ability.Level { return l.cfg.Abilities.InUse() }

// RequireLevel returns nil once the database refuses leaders below a level, and waits up to levelTimeout for that. It
// fails at once if a member is known to be below the level. what names the work in errors.
func (l *Leader) RequireLevel(ctx context.Context, level ability.Level, what string) error {
	for until := time.Now().Add(levelTimeout); l.Level() < level; {
		if err := l.cfg.Abilities.Refresh(ctx); err != nil {
			return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
		}
		if l.Level() >= level {
			break
		}
		if err := l.checkMembersAtLevel(level, what); err != nil {
			return err
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 50*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines have not enabled "+what+" yet; try again in a moment")
		}
	}
	return nil
}

// checkMembersAtLevel returns an error if a member is known to be below a level. Such a member may still join later, so
// work that depends on the level has to call RequireLevel.
func (l *Leader) checkMembersAtLevel(level ability.Level, what string) error {
	for _, m := range l.node.Status().Members {
		if m.Below(level) {
			return fmt.Errorf("%w: %w", model.ErrRefused, ability.Unsupported(m.ID, m.Version, what))
		}
	}
	return nil
}

// requireLevelOf returns an error unless every future leader will understand a submission.
func (l *Leader) requireLevelOf(ctx context.Context, sub *model.Submission) error {
	if sub.By != nil {
		if err := l.RequireLevel(ctx, ability.Owners, "submitters and tokens with a scope"); err != nil {
			return err
		}
	}
	return l.requireLevelOfNodes(ctx, sub.Nodes)
}

// requireLevelOfNodes is requireLevelOf for the nodes of a graph.
func (l *Leader) requireLevelOfNodes(ctx context.Context, nodes []model.NewNode) error {
	switch {
	case slices.ContainsFunc(nodes, hasBatchOptions):
		return l.RequireLevel(ctx, ability.Batches, ability.BatchOptions)
	case slices.ContainsFunc(nodes, isRunWait):
		return l.RequireLevel(ctx, ability.Together, ability.RunWaits)
	}
	return nil
}

// hasBatchOptions is ability.NeedsBatches for a node that has been converted.
func hasBatchOptions(n model.NewNode) bool {
	return n.Producer || n.Batch != nil && (n.Batch.FailFast || n.Batch.Concurrency != 0)
}

// requireLevelOfSchedules is requireLevelOf for the work of schedules.
func (l *Leader) requireLevelOfSchedules(ctx context.Context, all ...*heddlev1.Schedule) error {
	waitsForRun := func(n *heddlev1.NodeSpec) bool { return n.GetWait().GetEnded() != nil }
	for _, s := range all {
		var err error
		switch nodes := s.GetWork().GetGraph().GetNodes(); {
		case slices.ContainsFunc(nodes, ability.NeedsBatches):
			err = l.RequireLevel(ctx, ability.Batches, ability.BatchOptions)
		case slices.ContainsFunc(nodes, waitsForRun):
			err = l.RequireLevel(ctx, ability.Together, ability.RunWaits)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// publishLevel writes the size limits and the level in use to the database. Programs that submit inside their own
// transactions read them there. It waits for one level after the other, and returns once the last is published.
func (l *Leader) publishLevel(ctx context.Context) {
	loop := l.newLoop("announcement of features") // operators know this name from the logs and the status of earlier releases
	for _, level := range ability.CommentLevels {
		for l.RequireLevel(ctx, level, "submissions in transactions") != nil {
			if !pace.Wait(ctx, nil, levelTimeout) {
				return
			}
		}
		published := bounds.Engine{MaxBody: l.cfg.Limits.MaxBody, MaxNodes: l.cfg.Limits.MaxNodes, Level: level}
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
