package lead

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/cron"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// featureTimeout is how long a call waits for a feature to come into use once all members support it. A new cluster
// needs a moment for that.
const featureTimeout = 2 * time.Second

// feature is something that a leader of an earlier release would ignore. Work that needs it is refused until all
// members support it.
type feature struct {
	name        string      // its key in the features that members announce
	description string      // for error messages
	inUse       atomic.Bool // true once this engine has seen that the cluster uses it
}

// freeOnFailureDescription names the option FreeOnFailure in error messages.
const freeOnFailureDescription = "unique keys that a failure frees"

// features has the features that members announce by name. Later ones have a level of fsm.Abilities instead.
type features struct {
	unique, schedules, limits, steps, waits feature
	// flowsInUse is true once requireFlows has succeeded.
	flowsInUse atomic.Bool
	// runWaitsInUse is true once RequireRunWaits has succeeded.
	runWaitsInUse atomic.Bool
}

func (f *features) init() {
	f.unique.name, f.unique.description = fsm.FeatureUnique, "unique keys"
	f.schedules.name, f.schedules.description = fsm.FeatureSchedules, "schedules"
	f.limits.name, f.limits.description = fsm.FeatureLimits, "limits"
	f.steps.name, f.steps.description = fsm.FeatureSteps, "steps"
	f.waits.name, f.waits.description = fsm.FeatureWaits, "waits"
}

// needsCheck reports whether a submission has to pass requireFeaturesOf. It is false for most, and does no I/O.
func (f *features) needsCheck(sub *model.Submission) bool {
	keyNeedsCheck := sub.Unique != nil && (!f.unique.inUse.Load() || sub.Unique.FreeOnFailure)
	return sub.Tagged || sub.By != nil || keyNeedsCheck || f.nodesNeedCheck(sub.Nodes)
}

// requireFeaturesOf returns an error unless the cluster uses all features that a submission needs.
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
	if sub.By != nil {
		if err := l.requireLevel(ctx, fsm.AbilitiesOwners, "submitters and tokens with a scope"); err != nil {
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

// requireFeaturesOfNodes returns an error unless the cluster uses all features that nodes need.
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
	if slices.ContainsFunc(nodes, isRunWait) {
		if err := l.RequireRunWaits(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(nodes, isWait) {
		return l.requireFeature(ctx, &l.features.waits)
	}
	return nil
}

// RequireSteps returns an error unless the cluster uses steps.
func (l *Leader) RequireSteps(ctx context.Context) error {
	return l.requireFeature(ctx, &l.features.steps)
}

// nodesNeedCheck reports whether nodes need a feature that is not yet known to be in use.
func (f *features) nodesNeedCheck(nodes []model.NewNode) bool {
	return !f.limits.inUse.Load() && slices.ContainsFunc(nodes, usesLimits) ||
		!f.waits.inUse.Load() && slices.ContainsFunc(nodes, isWait) ||
		!f.runWaitsInUse.Load() && slices.ContainsFunc(nodes, isRunWait) ||
		!f.flowsInUse.Load() && slices.ContainsFunc(nodes, isFlow)
}

// usesLimits reports whether n is a job that has a tenant or names resources.
func usesLimits(n model.NewNode) bool { return n.Job != nil && resource.Packed(n.Job.Key) }

func isWait(n model.NewNode) bool { return n.Job != nil && n.Job.Queue == model.WaitQueue }

func isFlow(n model.NewNode) bool { return n.Job != nil && n.Job.Flow }

// requireFlows returns an error unless the cluster uses flows. It also requires limits and waits, since the calls of
// any flow may need them.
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

// FlowsWorkTogether reports whether rounds may use what needs fsm.AbilitiesTogether. It does no I/O.
func (l *Leader) FlowsWorkTogether() bool { return l.cfg.Abilities.InUse() >= fsm.AbilitiesTogether }

// ServesAnyLanguage reports whether workers may use revision 1 of their protocol. It does no I/O.
func (l *Leader) ServesAnyLanguage() bool { return l.cfg.Abilities.InUse() >= fsm.AbilitiesLanguages }

// requireFeature returns nil once the cluster uses a feature, and waits up to featureTimeout for that. It fails at
// once if a member is known to lack the feature.
func (l *Leader) requireFeature(ctx context.Context, f *feature) error {
	for until := time.Now().Add(featureTimeout); !f.inUse.Load(); {
		status := l.node.Status()
		if status.Features[f.name] > 0 {
			f.inUse.Store(true) // a feature never goes out of use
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

// requireFirstLevel is requireLevel for level 1, the lowest of fsm.Abilities.
func (l *Leader) requireFirstLevel(ctx context.Context, description string) error {
	return l.requireLevel(ctx, 1, description)
}

// requireLevel returns nil once the database refuses leaders below a level of fsm.Abilities, and waits up to
// featureTimeout for that. description names the feature in errors.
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

// checkMembersAtLevel returns an error if a member is known to be below a level of fsm.Abilities. Such a member may
// still join later, so work that depends on the level has to call requireLevel.
func (l *Leader) checkMembersAtLevel(level uint64, description string) error {
	for _, m := range l.node.Status().Members {
		if m.Below(level) {
			return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, description)
		}
	}
	return nil
}

// requireFeaturesOfSchedules returns an error unless the cluster uses all features that the schedules and their work
// need.
func (l *Leader) requireFeaturesOfSchedules(ctx context.Context, all ...*heddlev1.Schedule) error {
	needsLimits := func(j *heddlev1.JobSpec) bool { return j.GetTenant() != "" || len(j.GetUses()) > 0 }
	for _, s := range all {
		if cron.Newer(s.GetCron()) {
			if err := l.requireFirstLevel(ctx, fmt.Sprintf("the cron expression %q", s.GetCron())); err != nil {
				return err
			}
		}
		if s.GetRunOnCreate() {
			if err := l.requireLevel(ctx, fsm.AbilitiesRunOnCreate, "run_on_create"); err != nil {
				return err
			}
		}
		if s.GetWork().GetFreeOnFailure() {
			if err := l.requireFirstLevel(ctx, freeOnFailureDescription); err != nil {
				return err
			}
		}
		if len(s.GetWork().GetTags()) > 0 {
			if err := l.requireTags(ctx); err != nil {
				return err
			}
		}
		nodes := s.GetWork().GetGraph().GetNodes()
		if s.GetWork().GetFlow() != nil || slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return n.GetFlow() != nil }) {
			if err := l.requireFlows(ctx); err != nil {
				return err
			}
		}
		if needsLimits(s.GetWork().GetJob()) || slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return needsLimits(n.GetJob()) }) {
			if err := l.requireFeature(ctx, &l.features.limits); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return n.GetWait().GetEnded() != nil }) {
			if err := l.RequireRunWaits(ctx); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return n.GetWait() != nil }) {
			if err := l.requireFeature(ctx, &l.features.waits); err != nil {
				return err
			}
		}
	}
	return nil
}

// requireFeaturesOfFilter returns an error unless every future leader will know all conditions of an operation's
// filter. One that does not could not continue the operation, or would change too many jobs.
func (l *Leader) requireFeaturesOfFilter(ctx context.Context, f *heddlev1.JobFilter) error {
	if !flow.FilterNeedsWholeFlows(f) {
		return nil
	}
	return l.requireLevel(ctx, fsm.AbilitiesWholeFlows, "operations with this filter")
}

// requireTags returns an error unless every future leader will support the tags of workflows.
func (l *Leader) requireTags(ctx context.Context) error {
	return l.requireLevel(ctx, fsm.AbilitiesTags, "tags of workflows")
}
