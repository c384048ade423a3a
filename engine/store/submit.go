package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxGroupRows is the number of rows at which a group of submissions is full.
const maxGroupRows = 4000

var errClosed = errors.New("the store is closed")

// submitQueue holds the planned submissions that wait for a committer.
type submitQueue struct {
	mu       sync.Mutex
	notEmpty sync.Cond
	plans    []*create.Plan
	closed   bool
}

func (q *submitQueue) init() { q.notEmpty.L = &q.mu }

// put answers false when the store is closed.
func (q *submitQueue) put(plans []*create.Plan) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	if len(plans) > 0 {
		q.plans = append(q.plans, plans...)
		q.notEmpty.Signal()
	}
	return true
}

// nextGroup waits for submissions and takes a group of them, no id twice: a second
// one of the same id waits for the next group. It answers nil when the queue
// is closed and empty.
func (q *submitQueue) nextGroup() []*create.Plan {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.plans) == 0 {
		if q.closed {
			return nil
		}
		q.notEmpty.Wait()
	}
	var group, duplicates []*create.Plan
	weight, next := 0, 0 // what is behind next waits on
	seen := make(map[[16]byte]bool, min(len(q.plans), maxGroupRows))
	for ; next < len(q.plans); next++ {
		p := q.plans[next]
		if weight > 0 && weight+p.RowCount > maxGroupRows {
			break
		}
		if seen[p.ID] {
			duplicates = append(duplicates, p)
			continue
		}
		seen[p.ID] = true
		group = append(group, p)
		weight += p.RowCount
	}
	copy(q.plans[next-len(duplicates):next], duplicates)
	clear(q.plans[:next-len(duplicates)])
	q.plans = q.plans[next-len(duplicates):]
	if len(q.plans) > 0 {
		q.notEmpty.Signal()
	}
	return group
}

func (q *submitQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.notEmpty.Broadcast()
}

// Submit writes workflows, each entirely or not at all, and answers in their
// order. What concurrent callers submit travels together: while one group
// commits, the next one gathers. A submission that is at fault gets an error
// of its own and fails no other; repeating one changes nothing (I8). When ctx
// ends first, the submissions under way are answered with its error: they may
// be written or not.
func (s *Store) Submit(ctx context.Context, subs []model.Submission) []model.Submitted {
	return s.submit(ctx, subs, nil)
}

// submit is Submit. written, if given, tells when a submission was made, where
// that is not now: its id must lie in the window around that.
func (s *Store) submit(ctx context.Context, subs []model.Submission, writtenAt func(uid.Workflow) time.Time) []model.Submitted {
	out := s.submitOnce(ctx, subs, writtenAt)
	s.replaceRefusals(ctx, subs, out, writtenAt)
	s.Keys.Settle(ctx, subs, out, func(some []model.Submission) []model.Submitted { return s.submitOnce(ctx, some, writtenAt) })
	return out
}

func (s *Store) submitOnce(ctx context.Context, subs []model.Submission, writtenAt func(uid.Workflow) time.Time) []model.Submitted {
	out := make([]model.Submitted, len(subs))
	for i := range subs {
		out[i].ID = subs[i].ID
	}
	now, err := s.clock.Now(ctx)
	if err != nil {
		return failAll(out, err)
	}
	var pending atomic.Int64
	finished := make(chan struct{})
	done := func() {
		if pending.Add(-1) == 0 {
			close(finished)
		}
	}
	plans := make([]*create.Plan, 0, len(subs))
	indexes := make([]int, 0, len(subs))
	for i := range subs {
		submittedAt := now
		if writtenAt != nil {
			submittedAt = writtenAt(subs[i].ID)
		}
		p, err := s.planSubmission(ctx, &subs[i], now, submittedAt)
		if err != nil {
			out[i].Err = err
			continue
		}
		p.Done = done
		plans, indexes = append(plans, p), append(indexes, i)
	}
	if len(plans) == 0 {
		return out
	}
	pending.Store(int64(len(plans)))
	var keyed []*create.Plan
	others := plans
	if slices.ContainsFunc(plans, func(p *create.Plan) bool { return p.Unique != nil }) {
		keyed, others = splitByUniqueKey(plans)
	}
	if !s.plainSubmits.put(others) || !s.keyedSubmits.put(keyed) {
		return failAll(out, errClosed)
	}
	select {
	case <-finished:
		for i, p := range plans {
			out[indexes[i]] = p.Out
		}
	case <-ctx.Done():
		for _, i := range indexes {
			out[i].Err = context.Cause(ctx)
		}
	}
	return out
}

// failAll gives every submission that has none yet the error.
func failAll(out []model.Submitted, err error) []model.Submitted {
	for i := range out {
		if out[i].Err == nil {
			out[i].Err = err
		}
	}
	return out
}
