package store

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

var errClosed = errors.New("the store is closed")

// Submit writes workflows and lone jobs, and returns their results in the same order. Each is written entirely or not at
// all, and repeating one changes nothing (I8). An invalid submission gets an error of its own, and fails no other.
//
// The submissions of concurrent callers share transactions: while one group commits, the next one gathers. If ctx ends
// first, the submissions that are under way get its error, and may or may not be written.
func (s *Store) Submit(ctx context.Context, subs []model.Submission) []model.Submitted {
	if owner := s.ownerOf(nil, access.From(ctx).Name); owner != "" {
		for i := range subs {
			subs[i].Owner = owner
		}
	}
	return s.submit(ctx, subs, nil)
}

// submit is Submit for submissions that may have been made earlier. The time in each id must be close to what writtenAt
// returns for it. If writtenAt is nil, it must be close to now.
func (s *Store) submit(ctx context.Context, subs []model.Submission, writtenAt func(uid.Workflow) time.Time) []model.Submitted {
	results := s.submitOnce(ctx, subs, writtenAt)
	s.replaceRefusals(ctx, subs, results, writtenAt)
	s.Keys.Settle(ctx, subs, results, func(some []model.Submission) []model.Submitted { return s.submitOnce(ctx, some, writtenAt) })
	return results
}

// submitOnce plans submissions, queues them for the committers, and waits for their results. It does nothing about
// conflicts with refusals or with the holders of unique keys.
func (s *Store) submitOnce(ctx context.Context, subs []model.Submission, writtenAt func(uid.Workflow) time.Time) []model.Submitted {
	results := make([]model.Submitted, len(subs))
	for i := range subs {
		results[i].ID = subs[i].ID
	}
	now, err := s.clock.Now(ctx)
	if err != nil {
		return failRemaining(results, err)
	}
	var pending atomic.Int64
	finished := make(chan struct{})
	onResult := func() {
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
			results[i].Err = err
			continue
		}
		if writtenAt == nil { // an import may run in the call of somebody else
			p.Author = access.From(ctx).Name
		}
		p.OnResult = onResult
		plans = append(plans, p)
		indexes = append(indexes, i)
	}
	if len(plans) == 0 {
		return results
	}
	pending.Store(int64(len(plans)))
	var keyed []*create.Plan
	plain := plans
	if slices.ContainsFunc(plans, func(p *create.Plan) bool { return p.Unique != nil }) {
		keyed, plain = splitByUniqueKey(plans)
	}
	if !s.plainSubmits.put(plain) || !s.keyedSubmits.put(keyed) {
		return failRemaining(results, errClosed)
	}
	select {
	case <-finished:
		for i, p := range plans {
			results[indexes[i]] = p.Result
		}
	case <-ctx.Done():
		for _, i := range indexes {
			results[i].Err = context.Cause(ctx)
		}
	}
	return results
}

// failRemaining sets err in all results that have no error yet.
func failRemaining(results []model.Submitted, err error) []model.Submitted {
	for i := range results {
		if results[i].Err == nil {
			results[i].Err = err
		}
	}
	return results
}
