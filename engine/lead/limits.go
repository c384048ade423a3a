package lead

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// limits changes and shows the limits, and closes and opens resources.
type limits struct{ leader *Leader }

var _ api.Limits = limits{}

// List implements api.Limits.
func (s limits) List(ctx context.Context) ([]dispatch.Limit, error) {
	return s.leader.cfg.Rules.ListLimits(ctx)
}

// Closed implements api.Limits.
func (s limits) Closed(ctx context.Context) ([]dispatch.Closed, error) {
	return s.leader.cfg.Rules.ListClosed(ctx)
}

// Close implements api.Limits.
func (s limits) Close(ctx context.Context, resource string, d time.Duration) error {
	return s.command(ctx, func(ctx context.Context, reign model.Reign) error {
		const byPerson = true
		until := time.UnixMicro(s.leader.cfg.Now()).Add(d)
		if err := s.leader.cfg.Rules.CloseResource(ctx, reign, resource, until, byPerson); err != nil {
			return err
		}
		_, err := s.leader.node.CloseResource(resource, d, uid.Job{})
		return err
	})
}

// Open implements api.Limits.
func (s limits) Open(ctx context.Context, resource string) error {
	return s.command(ctx, func(ctx context.Context, reign model.Reign) error {
		err := s.leader.cfg.Rules.OpenResource(ctx, reign, resource)
		if err == nil {
			delete(s.leader.closedUntil, resource)
			s.leader.node.OpenResource(resource)
		}
		return err
	})
}

// Resources implements api.Limits.
func (s limits) Resources(ctx context.Context, prefix string, limit int) ([]dispatch.Resource, error) {
	return s.leader.node.Resources(ctx, prefix, limit)
}

// Use implements api.Limits.
func (s limits) Use() []dispatch.LimitUse {
	if len(s.leader.cfg.Rules.CachedLimits()) == 0 {
		return nil
	}
	all, err := s.leader.node.Limited()
	if err != nil {
		return nil
	}
	return all
}

// Put implements api.Limits.
func (s limits) Put(ctx context.Context, limit dispatch.Limit, overwrite bool) (inEffect dispatch.Limit, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign) (all []dispatch.Limit, err error) {
		inEffect, all, err = s.leader.cfg.Rules.PutLimit(ctx, reign, limit, overwrite)
		return all, err
	})
	return inEffect, err
}

// Delete implements api.Limits.
func (s limits) Delete(ctx context.Context, match string) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign) ([]dispatch.Limit, error) {
		return s.leader.cfg.Rules.DeleteLimit(ctx, reign, match)
	})
}

// change calls write, and passes the limits that it returns to the dispatcher. write returns all limits, or nil if
// it has changed nothing.
func (s limits) change(ctx context.Context, write func(ctx context.Context, reign model.Reign) ([]dispatch.Limit, error)) error {
	return s.command(ctx, func(ctx context.Context, reign model.Reign) error {
		all, err := write(ctx, reign)
		if err == nil && all != nil {
			s.leader.node.SetLimits(all)
		}
		return err
	})
}

// command calls do on the leader, while it holds limitsMu. The dispatcher thus learns of changes in the order of
// their commits.
func (s limits) command(ctx context.Context, do func(ctx context.Context, reign model.Reign) error) error {
	reign, leading := s.leader.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	s.leader.limitsMu.Lock()
	defer s.leader.limitsMu.Unlock()
	return s.leader.commandError(reign, do(ctx, reign))
}

// CloseThrottlingResource closes a resource that turned a job away, for as long as wait. It returns false if
// the job, whose lane is given, does not use the resource.
func (l *Leader) CloseThrottlingResource(ctx context.Context, job uid.Job, lane dispatch.Lane, name string, wait time.Duration) (bool, error) {
	route, err := l.store.Route(ctx, lane.Route)
	if err != nil {
		return false, err
	}
	used := resource.Unpack(lane.Key)
	if !slices.Contains(used.AllNames(route.Queue, route.Kind), name) {
		return false, nil
	}
	reign, leading := l.cfg.Reign()
	if !leading {
		return true, api.ErrNotLeader
	}
	// The dispatcher ignores a job that had started before the resource was last opened.
	if isClosed, err := l.node.CloseResource(name, wait, job); err != nil || !isClosed {
		return true, err
	}
	until := l.cfg.Now() + wait.Microseconds()
	// A resource may turn away many jobs at once. Only the first writes the closing to the database.
	l.limitsMu.Lock()
	defer l.limitsMu.Unlock()
	if until <= l.closedUntil[name]+closingSlackMicros {
		return true, nil
	}
	const byPerson = false
	if err := l.cfg.Rules.CloseResource(ctx, reign, name, time.UnixMicro(until), byPerson); err != nil {
		return true, err
	}
	maps.DeleteFunc(l.closedUntil, func(_ string, until int64) bool { return until < l.cfg.Now() })
	l.closedUntil[name] = until
	return true, nil
}

// A closing is only written again if that extends it by more than closingSlackMicros. So the next leader may open
// the resource too early by that much.
const closingSlackMicros = 1_000_000
