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

// raiseTime is how long a call waits for a feature that all members understand to come
// into use: a new cluster needs a moment for it.
const raiseTime = 2 * time.Second

// feature is what a leader of an earlier release would not do: it may only be asked for
// once all members understand it.
type feature struct {
	name string // as members tell it
	what string // for people
	used atomic.Bool
}

// freeOnFailure names the option for people.
const freeOnFailure = "unique keys that a failure frees"

// features of this release.
type features struct {
	unique, schedules, limits, steps, waits feature
	// flows says that flows are in use, with whatever they may call.
	flows atomic.Bool
}

func (f *features) init() {
	f.unique.name, f.unique.what = fsm.FeatureUnique, "unique keys"
	f.schedules.name, f.schedules.what = fsm.FeatureSchedules, "schedules"
	f.limits.name, f.limits.what = fsm.FeatureLimits, "limits"
	f.steps.name, f.steps.what = fsm.FeatureSteps, "steps"
	f.waits.name, f.waits.what = fsm.FeatureWaits, "waits"
}

// newer reports whether a submission has what a leader of an earlier release would not
// do, unless the cluster is known to use it.
func (f *features) newer(sub *model.Submission) bool {
	return sub.Tagged || sub.Unique != nil && (!f.unique.used.Load() || sub.Unique.FreeOnFailure) || f.newerNodes(sub.Nodes)
}

// may answers nil if the cluster uses what a submission has.
func (w *Leader) may(ctx context.Context, sub *model.Submission) error {
	if sub.Unique != nil {
		if err := w.uses(ctx, &w.features.unique); err != nil {
			return err
		}
	}
	if sub.Unique != nil && sub.Unique.FreeOnFailure {
		if err := w.allCan(ctx, freeOnFailure); err != nil {
			return err
		}
	}
	if sub.Tagged {
		if err := w.mayTag(ctx); err != nil {
			return err
		}
	}
	return w.mayAdd(ctx, sub.Nodes)
}

// mayAdd answers nil if the cluster uses what nodes have.
func (w *Leader) mayAdd(ctx context.Context, nodes []model.NewNode) error {
	if !w.features.newerNodes(nodes) {
		return nil
	}
	if slices.ContainsFunc(nodes, isFlow) {
		if err := w.mayFlows(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(nodes, limited) {
		if err := w.uses(ctx, &w.features.limits); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(nodes, isWait) {
		return w.uses(ctx, &w.features.waits)
	}
	return nil
}

// MaySteps answers nil if the cluster uses steps.
func (w *Leader) MaySteps(ctx context.Context) error { return w.uses(ctx, &w.features.steps) }

func (f *features) newerNodes(nodes []model.NewNode) bool {
	return !f.limits.used.Load() && slices.ContainsFunc(nodes, limited) || !f.waits.used.Load() && slices.ContainsFunc(nodes, isWait) ||
		!f.flows.Load() && slices.ContainsFunc(nodes, isFlow)
}

// limited: the job has a tenant or names resources.
func limited(n model.NewNode) bool { return n.Job != nil && resource.Packed(n.Job.Key) }

func isWait(n model.NewNode) bool { return n.Job != nil && n.Job.Queue == model.WaitQueue }

func isFlow(n model.NewNode) bool { return n.Job != nil && n.Job.Flow }

// mayFlows answers nil if every leader will run flows, with whatever those may call.
func (w *Leader) mayFlows(ctx context.Context) error {
	if err := w.mayUse(ctx, fsm.AbilitiesFlows, "flows"); err != nil {
		return err
	}
	if err := w.uses(ctx, &w.features.limits); err != nil {
		return err
	}
	if err := w.uses(ctx, &w.features.waits); err != nil {
		return err
	}
	w.features.flows.Store(true)
	return nil
}

// KeepsFlowNotes reports whether workers may send the notes of flows, which an earlier release refuses. It is true once
// no such release can lead, and does no I/O.
func (w *Leader) KeepsFlowNotes() bool { return w.cfg.Abilities.InUse() >= fsm.AbilitiesFlowNotes }

// uses answers nil if the cluster uses a feature.
func (w *Leader) uses(ctx context.Context, f *feature) error {
	for until := time.Now().Add(raiseTime); !f.used.Load(); {
		status := w.node.Status()
		if status.Features[f.name] > 0 {
			f.used.Store(true) // levels never fall
			break
		}
		for _, m := range status.Members {
			if m.Version != "" && m.Features[f.name] == 0 {
				return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, f.what)
			}
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 20*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines do not use "+f.what+" yet; try again in a moment")
		}
	}
	return nil
}

// allCan answers nil if no engine that cannot do what will lead. It is for what is stored for whoever leads later.
func (w *Leader) allCan(ctx context.Context, what string) error { return w.mayUse(ctx, 1, what) }

// mayUse answers nil once the database refuses leaders below a level of fsm.Abilities.
func (w *Leader) mayUse(ctx context.Context, level uint64, what string) error {
	abilities := w.cfg.Abilities
	for until := time.Now().Add(raiseTime); abilities.InUse() < level; {
		if err := abilities.Refresh(ctx); err != nil {
			return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
		}
		if abilities.InUse() >= level {
			break
		}
		if err := w.allHave(level, what); err != nil {
			return err
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 50*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines do not use "+what+" yet; try again in a moment")
		}
	}
	return nil
}

// allHave answers nil if no member is known to be below a level of fsm.Abilities. One may come later, so work that
// needs the level asks mayUse.
func (w *Leader) allHave(level uint64, what string) error {
	for _, m := range w.node.Status().Members {
		if m.Below(level) {
			return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, what)
		}
	}
	return nil
}
