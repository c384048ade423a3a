package lead

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// featureTimeout is how long a call waits for a feature that all members understand to come
// into use: a new cluster needs a moment for it.
const featureTimeout = 2 * time.Second

// feature is what a leader of an earlier release would not do: it may only be asked for
// once all members understand it.
type feature struct {
	name        string // as members tell it
	description string // for people
	inUse       atomic.Bool
}

// freeOnFailureDescription names the option for people.
const freeOnFailureDescription = "unique keys that a failure frees"

// features of this release.
type features struct {
	unique, schedules, limits, steps, waits feature
	// flowsInUse says that flows are in use, with whatever they may call.
	flowsInUse atomic.Bool
}

func (f *features) init() {
	f.unique.name, f.unique.description = fsm.FeatureUnique, "unique keys"
	f.schedules.name, f.schedules.description = fsm.FeatureSchedules, "schedules"
	f.limits.name, f.limits.description = fsm.FeatureLimits, "limits"
	f.steps.name, f.steps.description = fsm.FeatureSteps, "steps"
	f.waits.name, f.waits.description = fsm.FeatureWaits, "waits"
}

// needsCheck reports whether a submission has what a leader of an earlier release would not
// do, unless the cluster is known to use it.
func (f *features) needsCheck(sub *model.Submission) bool {
	return sub.Tagged || sub.Unique != nil && (!f.unique.inUse.Load() || sub.Unique.FreeOnFailure) || f.nodesNeedCheck(sub.Nodes)
}

// requireFeaturesOf answers nil if the cluster uses what a submission has.
func (l *Leader) requireFeaturesOf(ctx context.Context, sub *model.Submission) error {
	if sub.Unique != nil {
		if err := l.requireFeature(ctx, &l.features.unique); err != nil {
			return err
		}
	}
	if sub.Unique != nil && sub.Unique.FreeOnFailure {
		if err := l.requireFirstLevel(ctx, freeOnFailureDescription); err != nil {
			return err
		}
	}
	if sub.Tagged {
		if err := l.requireTags(ctx); err != nil {
			return err
		}
	}
	return l.requireFeaturesOfNodes(ctx, sub.Nodes)
}

// requireFeaturesOfNodes answers nil if the cluster uses what nodes have.
func (l *Leader) requireFeaturesOfNodes(ctx context.Context, nodes []model.NewNode) error {
	if !l.features.nodesNeedCheck(nodes) {
		return nil
	}
	if slices.ContainsFunc(nodes, isFlow) {
		if err := l.requireFlows(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(nodes, usesLimits) {
		if err := l.requireFeature(ctx, &l.features.limits); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(nodes, isWait) {
		return l.requireFeature(ctx, &l.features.waits)
	}
	return nil
}

// MaySteps answers nil if the cluster uses steps.
func (l *Leader) MaySteps(ctx context.Context) error { return l.requireFeature(ctx, &l.features.steps) }

func (f *features) nodesNeedCheck(nodes []model.NewNode) bool {
	return !f.limits.inUse.Load() && slices.ContainsFunc(nodes, usesLimits) || !f.waits.inUse.Load() && slices.ContainsFunc(nodes, isWait) ||
		!f.flowsInUse.Load() && slices.ContainsFunc(nodes, isFlow)
}

// usesLimits: the job has a tenant or names resources.
func usesLimits(n model.NewNode) bool { return n.Job != nil && resource.Packed(n.Job.Key) }

func isWait(n model.NewNode) bool { return n.Job != nil && n.Job.Queue == model.WaitQueue }

func isFlow(n model.NewNode) bool { return n.Job != nil && n.Job.Flow }

// requireFlows answers nil if every leader will run flows, with whatever those may call.
func (l *Leader) requireFlows(ctx context.Context) error {
	if err := l.requireLevel(ctx, fsm.AbilitiesFlows, "flows"); err != nil {
		return err
	}
	if err := l.requireFeature(ctx, &l.features.limits); err != nil {
		return err
	}
	if err := l.requireFeature(ctx, &l.features.waits); err != nil {
		return err
	}
	l.features.flowsInUse.Store(true)
	return nil
}

// KeepsFlowNotes reports whether workers may send the notes of flows, which an earlier release refuses. It is true once
// no such release can lead, and does no I/O.
func (l *Leader) KeepsFlowNotes() bool { return l.cfg.Abilities.InUse() >= fsm.AbilitiesFlowNotes }

// requireFeature answers nil if the cluster uses a feature.
func (l *Leader) requireFeature(ctx context.Context, f *feature) error {
	for until := time.Now().Add(featureTimeout); !f.inUse.Load(); {
		status := l.node.Status()
		if status.Features[f.name] > 0 {
			f.inUse.Store(true) // levels never fall
			break
		}
		for _, m := range status.Members {
			if m.Version != "" && m.Features[f.name] == 0 {
				return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, f.description)
			}
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 20*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines do not use "+f.description+" yet; try again in a moment")
		}
	}
	return nil
}

// requireFirstLevel answers nil if no engine that cannot do what will lead. It is for what is stored for whoever leads later.
func (l *Leader) requireFirstLevel(ctx context.Context, description string) error {
	return l.requireLevel(ctx, 1, description)
}

// requireLevel answers nil once the database refuses leaders below a level of fsm.Abilities.
func (l *Leader) requireLevel(ctx context.Context, level uint64, description string) error {
	abilities := l.cfg.Abilities
	for until := time.Now().Add(featureTimeout); abilities.InUse() < level; {
		if err := abilities.Refresh(ctx); err != nil {
			return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
		}
		if abilities.InUse() >= level {
			break
		}
		if err := l.checkMembersAtLevel(level, description); err != nil {
			return err
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 50*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines do not use "+description+" yet; try again in a moment")
		}
	}
	return nil
}

// checkMembersAtLevel answers nil if no member is known to be below a level of fsm.Abilities. One may come later, so work that
// needs the level asks mayUse.
func (l *Leader) checkMembersAtLevel(level uint64, description string) error {
	for _, m := range l.node.Status().Members {
		if m.Below(level) {
			return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, description)
		}
	}
	return nil
}
