package raftsched

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// LimitStore is a Store that has limits.
type LimitStore interface {
	// Limits reads all rules.
	Limits(ctx context.Context) ([]dispatch.Limit, error)
	// Closed reads which resources are closed.
	Closed(ctx context.Context) ([]dispatch.Closed, error)
	// Lost reads what is left of the starts that a lost log knew.
	Lost(ctx context.Context) (dispatch.Lost, error)
}

// SetLimits follows the rules, all of them, after a change was written.
func (n *Node) SetLimits(limits []dispatch.Limit) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.SetLimits(limits) })
	}
}

// CloseResource lets no job start that uses a resource, for as long as d. job is the one that
// it turned away; the zero job: a person closes it. False: that job started before the
// resource opened last.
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
		return l.dispatcher.Close(resource, now+d.Microseconds(), l.dispatcher.Started(job))
	})
}

// OpenResource opens it at once.
func (n *Node) OpenResource(resource string) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.Open(resource) })
	}
}

// Resources gives those in use whose names begin with prefix, at most limit: the full ones
// first, then by how many jobs run.
func (n *Node) Resources(ctx context.Context, prefix string, limit int) ([]dispatch.Resource, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	s := dispatch.NewSurvey(prefix)
	for done := false; !done; s.Sum() {
		done, err = queryLoop(ctx, r, func(l *loop) bool { return l.dispatcher.Look(s) })
		if err != nil {
			return nil, err
		}
	}
	describe := s.Resources(limit)
	return queryLoop(ctx, r, func(l *loop) []dispatch.Resource { return describe(l.dispatcher) })
}

// Describe returns what the rules say about resources, and how full they are. It does not count streams.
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

// describeBatchSize keeps a question short, since the loop has to go on.
const describeBatchSize = 500

// Unkept gives the windows of rates that have changed since the last call, to be kept
// outside the log.
func (n *Node) Unkept() ([]dispatch.Kept, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.Kept { return l.dispatcher.Unkept() })
}

// Limited sums up what jobs do under each limit, by match.
func (n *Node) Limited() ([]dispatch.LimitUse, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.LimitUse { return l.dispatcher.Limited() })
}

// Isolation returns how jobs that run alone affect a waiting job of a route.
func (n *Node) Isolation(job uid.Job, route int32) (dispatch.Isolation, error) {
	r, err := n.activeReign()
	if err != nil {
		return dispatch.Isolation{}, err
	}
	return queryLoop(r.ctx, r, func(l *loop) dispatch.Isolation { return l.dispatcher.Isolation(job, route) })
}

// KeptBackBy gives the full resources that keep a stream's first job from starting.
func (n *Node) KeptBackBy(lane dispatch.LanePriority) ([]dispatch.Resource, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, err
	}
	return queryLoop(r.ctx, r, func(l *loop) []dispatch.Resource { return l.dispatcher.KeptBackBy(lane) })
}
