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
	// flows is when all members were last seen to run flows. One of an earlier release may join later.
	flows atomic.Pointer[time.Time]
}

func (f *features) flowsChecked() bool {
	at := f.flows.Load()
	return at != nil && time.Since(*at) < time.Second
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
func (w *Work) may(ctx context.Context, sub *model.Submission) error {
	if sub.Unique != nil {
		if err := w.uses(ctx, &w.features.unique); err != nil {
			return err
		}
	}
	if sub.Unique != nil && sub.Unique.FreeOnFailure {
		if err := w.allCan(freeOnFailure); err != nil {
			return err
		}
	}
	if sub.Tagged {
		if err := w.mayTag(); err != nil {
			return err
		}
	}
	return w.mayAdd(ctx, sub.Nodes)
}

// mayAdd answers nil if the cluster uses what nodes have.
func (w *Work) mayAdd(ctx context.Context, nodes []model.NewNode) error {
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
func (w *Work) MaySteps(ctx context.Context) error { return w.uses(ctx, &w.features.steps) }

func (f *features) newerNodes(nodes []model.NewNode) bool {
	return !f.limits.used.Load() && slices.ContainsFunc(nodes, limited) || !f.waits.used.Load() && slices.ContainsFunc(nodes, isWait) ||
		!f.flowsChecked() && slices.ContainsFunc(nodes, isFlow)
}

// limited: the job has a tenant or names resources.
func limited(n model.NewNode) bool { return n.Job != nil && resource.Packed(n.Job.Key) }

func isWait(n model.NewNode) bool { return n.Job != nil && n.Job.Queue == model.WaitQueue }

func isFlow(n model.NewNode) bool { return n.Job != nil && n.Job.Flow }

// mayFlows answers nil if all members can run flows, with whatever those may call.
func (w *Work) mayFlows(ctx context.Context) error {
	if err := w.allHave(fsm.AbilitiesFlows, "flows"); err != nil {
		return err
	}
	if err := w.uses(ctx, &w.features.limits); err != nil {
		return err
	}
	if err := w.uses(ctx, &w.features.waits); err != nil {
		return err
	}
	w.features.flows.Store(new(time.Now()))
	return nil
}

// KeepsFlowNotes reports whether workers may send the notes of flows, which an earlier release refuses.
func (w *Work) KeepsFlowNotes() bool {
	return w.allHave(fsm.AbilitiesFlowNotes, "the notes of flows") == nil
}

// uses answers nil if the cluster uses a feature.
func (w *Work) uses(ctx context.Context, f *feature) error {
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
			return fmt.Errorf("%w: the engines do not use %s yet; try again in a moment", api.ErrUnavailable, f.what)
		}
	}
	return nil
}

// allCan answers nil if no member is of a release that cannot do what, which is stored for whoever leads later.
func (w *Work) allCan(what string) error { return w.allHave(1, what) }

// allHave is allCan for what needs a level of fsm.Abilities.
func (w *Work) allHave(level uint64, what string) error {
	for _, m := range w.node.Status().Members {
		if m.Version != "" && m.Features[fsm.Abilities] < level {
			return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, what)
		}
	}
	return nil
}
