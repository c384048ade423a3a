package lead

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/cron"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// limitRules changes and shows the limits.
type limitRules struct{ w *Leader }

var _ api.Limits = limitRules{}

// List implements api.Limits.
func (l limitRules) List(ctx context.Context) ([]dispatch.Limit, error) {
	return l.w.cfg.Rules.All(ctx)
}

// Closed implements api.Limits.
func (l limitRules) Closed(ctx context.Context) ([]dispatch.Closed, error) {
	return l.w.cfg.Rules.Closed(ctx)
}

// Close implements api.Limits.
func (l limitRules) Close(ctx context.Context, resource string, d time.Duration) error {
	return l.command(ctx, func(ctx context.Context, reign model.Reign) error {
		if err := l.w.cfg.Rules.Close(ctx, reign, resource, time.UnixMicro(l.w.cfg.Now()).Add(d), true); err != nil {
			return err
		}
		_, err := l.w.node.CloseResource(resource, d, uid.Job{})
		return err
	})
}

// Open implements api.Limits.
func (l limitRules) Open(ctx context.Context, resource string) error {
	return l.command(ctx, func(ctx context.Context, reign model.Reign) error {
		err := l.w.cfg.Rules.Open(ctx, reign, resource)
		if err == nil {
			delete(l.w.closed, resource)
			l.w.node.OpenResource(resource)
		}
		return err
	})
}

// Resources implements api.Limits.
func (l limitRules) Resources(ctx context.Context, prefix string, most int) ([]dispatch.Resource, error) {
	return l.w.node.Resources(ctx, prefix, most)
}

// Use implements api.Limits.
func (l limitRules) Use() []dispatch.LimitUse {
	if len(l.w.cfg.Rules.Known()) == 0 {
		return nil
	}
	all, err := l.w.node.Limited()
	if err != nil {
		return nil
	}
	return all
}

// Put implements api.Limits.
func (l limitRules) Put(ctx context.Context, limit dispatch.Limit, overwrite bool) (counts dispatch.Limit, err error) {
	err = l.change(ctx, func(ctx context.Context, reign model.Reign) (all []dispatch.Limit, err error) {
		counts, all, err = l.w.cfg.Rules.Put(ctx, reign, limit, overwrite)
		return all, err
	})
	return counts, err
}

// Delete implements api.Limits.
func (l limitRules) Delete(ctx context.Context, match string) error {
	return l.change(ctx, func(ctx context.Context, reign model.Reign) ([]dispatch.Limit, error) {
		return l.w.cfg.Rules.Delete(ctx, reign, match)
	})
}

// change writes, and tells the dispatcher of all rules.
func (l limitRules) change(ctx context.Context, write func(ctx context.Context, reign model.Reign) ([]dispatch.Limit, error)) error {
	return l.command(ctx, func(ctx context.Context, reign model.Reign) error {
		all, err := write(ctx, reign)
		if err == nil && all != nil {
			l.w.node.SetLimits(all)
		}
		return err
	})
}

// command does one at a time, so that the dispatcher hears of changes in their order.
func (l limitRules) command(ctx context.Context, do func(ctx context.Context, reign model.Reign) error) error {
	reign, leading := l.w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTime)
	defer cancel()
	if err := l.w.uses(ctx, &l.w.features.limits); err != nil {
		return err
	}
	l.w.limiting.Lock()
	defer l.w.limiting.Unlock()
	return l.w.commandError(reign, do(ctx, reign))
}

// Throttled closes a resource that turned a job away, for as long as wait. It returns false if
// the job, whose lane is given, does not use the resource.
func (w *Leader) Throttled(ctx context.Context, job uid.Job, lane dispatch.Lane, name string, wait time.Duration) (bool, error) {
	route, err := w.store.Route(ctx, lane.Route)
	if err != nil {
		return false, err
	}
	used := resource.Unpack(lane.Key)
	if !slices.Contains(used.Names(), name) && name != resource.Queue+route.Queue && name != resource.Kind+route.Kind {
		return false, nil
	}
	reign, leading := w.cfg.Reign()
	if !leading {
		return true, api.ErrNotLeader
	}
	if news, err := w.node.CloseResource(name, wait, job); err != nil || !news {
		return true, err
	}
	until := w.cfg.Now() + wait.Microseconds()
	// Many jobs may be told at once: one of them writes it.
	w.limiting.Lock()
	defer w.limiting.Unlock()
	if until <= w.closed[name]+closingSlack {
		return true, nil
	}
	if err := w.cfg.Rules.Close(ctx, reign, name, time.UnixMicro(until), false); err != nil {
		return true, err
	}
	maps.DeleteFunc(w.closed, func(_ string, until int64) bool { return until < w.cfg.Now() })
	w.closed[name] = until
	return true, nil
}

// closingSlack is by how much the next leader may open a resource too early, in
// microseconds.
const closingSlack = 1_000_000

// mayRecur answers nil if the cluster uses what the schedules and their work have.
func (w *Leader) mayRecur(ctx context.Context, all ...*heddlev1.Schedule) error {
	limited := func(j *heddlev1.JobSpec) bool { return j.GetTenant() != "" || len(j.GetUses()) > 0 }
	for _, s := range all {
		if cron.Newer(s.GetCron()) {
			if err := w.allCan(ctx, fmt.Sprintf("the cron expression %q", s.GetCron())); err != nil {
				return err
			}
		}
		if s.GetRunOnCreate() {
			if err := w.mayUse(ctx, fsm.AbilitiesRunOnCreate, "run_on_create"); err != nil {
				return err
			}
		}
		if s.GetWork().GetFreeOnFailure() {
			if err := w.allCan(ctx, freeOnFailure); err != nil {
				return err
			}
		}
		if len(s.GetWork().GetTags()) > 0 {
			if err := w.mayTag(ctx); err != nil {
				return err
			}
		}
		nodes := s.GetWork().GetGraph().GetNodes()
		if s.GetWork().GetFlow() != nil || slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return n.GetFlow() != nil }) {
			if err := w.mayFlows(ctx); err != nil {
				return err
			}
		}
		if limited(s.GetWork().GetJob()) || slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return limited(n.GetJob()) }) {
			if err := w.uses(ctx, &w.features.limits); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(nodes, func(n *heddlev1.NodeSpec) bool { return n.GetWait() != nil }) {
			if err := w.uses(ctx, &w.features.waits); err != nil {
				return err
			}
		}
	}
	return nil
}
