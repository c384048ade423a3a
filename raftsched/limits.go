package raftsched

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// LimitStore is an optional part of a Store. A new leader reads the limits from it.
type LimitStore interface {
	// Limits reads all limits.
	Limits(ctx context.Context) ([]dispatch.Limit, error)
	// Closed reads which resources are closed.
	Closed(ctx context.Context) ([]dispatch.Closed, error)
	// Lost reads the starts that were saved outside a log which has since been lost.
	Lost(ctx context.Context) (dispatch.Lost, error)
}

// SetLimits replaces all limits in the dispatcher. Call it after a change is committed in the database.
func (n *Node) SetLimits(limits []dispatch.Limit) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.SetLimits(limits) })
	}
}

// CloseResource lets no job start that uses a resource, for the duration d. job is the job that the resource
// has turned away, or zero if a person closes it. If that job started before the resource last opened, its
// refusal is out of date: nothing is closed, and the result is false.
func (n *Node) CloseResource(resource string, d time.Duration, job uid.Job) (bool, error) {
	r, err := n.activeReign()
	if err != nil {
		return false, err
	}
	return queryLoop(r.ctx, r, func(l *loop) bool {
		now, _ := l.clock.rateTime()
		if !l.clock.known {
			now = l.now.UnixMicro()
		}
		return l.dispatcher.CloseResource(resource, now+d.Microseconds(), l.dispatcher.StartTimeOf(job))
	})
}

// OpenResource opens a closed resource at once.
func (n *Node) OpenResource(resource string) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.OpenResource(resource) })
	}
}

// Resources returns up to limit resources that are in use and whose names begin with prefix. The full ones
// come first, and the others by their numbers of running jobs.
func (n *Node) Resources(ctx context.Context, prefix string, limit int) ([]dispatch.Resource, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	// The loop copies a few lanes at a time, and the sums are made here, so that it is never held up for long.
	s := dispatch.NewSurvey(prefix)
	for done := false; !done; s.Sum() {
		done, err = queryLoop(ctx, r, func(l *loop) bool { return l.dispatcher.SampleLanes(s) })
		if err != nil {
			return nil, err
		}
	}
	describe := s.Resources(limit)
	return queryLoop(ctx, r, func(l *loop) []dispatch.Resource { return describe(l.dispatcher) })
}

// Describe returns the limits of the named resources, and how full they are. It does not count streams.
func (n *Node) Describe(ctx context.Context, names []string) (all []dispatch.Resource, err error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(names, describeBatchSize) {
		part, err := queryLoop(ctx, r, func(l *loop) []dispatch.Resource { return l.dispatcher.Describe(batch) })
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	return all, nil
}

// describeBatchSize is how many resources the loop describes at once. It grants nothing meanwhile.
const describeBatchSize = 500

// Unkept returns the starts that rates count, for the resources that have changed since the last call. The
// caller saves them in the database, in case the log is lost.
func (n *Node) Unkept() ([]dispatch.Kept, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.Kept { return l.dispatcher.TakeUnsavedStarts() })
}

// Limited returns how much each limit is in use.
func (n *Node) Limited() ([]dispatch.LimitUse, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.LimitUse { return l.dispatcher.LimitUses() })
}

// Isolation returns how jobs that run alone affect a waiting job of a route.
func (n *Node) Isolation(job uid.Job, route int32) (dispatch.Isolation, error) {
	r, err := n.activeReign()
	if err != nil {
		return dispatch.Isolation{}, err
	}
	return queryLoop(r.ctx, r, func(l *loop) dispatch.Isolation { return l.dispatcher.Isolation(job, route) })
}

// KeptBackBy returns the full resources that keep the first job of a stream from starting.
func (n *Node) KeptBackBy(lane dispatch.LanePriority) ([]dispatch.Resource, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.Resource { return l.dispatcher.KeptBackBy(lane) })
}
