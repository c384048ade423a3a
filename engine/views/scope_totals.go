package views

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxRunsCountedInScope bounds the counts of workflows, batches and approvals in a scope, since each costs a read of a run.
const maxRunsCountedInScope = 100

// totalsBudget is how long all searches for the totals of a scope may take together. Each of them reads at least once.
const totalsBudget = 3 * paging.Budget

// sharedBudget divides a span of time among several searches. What one of them does not use goes to the later ones.
type sharedBudget struct {
	until        time.Time
	searchesLeft int
}

// next returns the share of the search that begins now.
func (b *sharedBudget) next(now time.Time) time.Duration {
	share := max(b.until.Sub(now), 0) / time.Duration(max(b.searchesLeft, 1))
	b.searchesLeft--
	return share
}

// readTotalsOfScope is readTotals for a caller with a scope. No index has just its jobs, so it counts what the lists would show.
func (v *Views) readTotalsOfScope(ctx context.Context) (*heddlev1.Totals, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	t := &heddlev1.Totals{}
	lastDay := now.Add(-oneDay)
	countsOfJobs := []struct {
		into      **heddlev1.Count
		state     heddlev1.State
		endedFrom *time.Time
	}{
		{&t.Blocked, heddlev1.State_STATE_BLOCKED, nil},
		{&t.Scheduled, heddlev1.State_STATE_SCHEDULED, nil},
		{&t.Available, heddlev1.State_STATE_AVAILABLE, nil},
		{&t.Running, heddlev1.State_STATE_RUNNING, nil},
		{&t.Retryable, heddlev1.State_STATE_RETRYABLE, nil},
		{&t.Failed, heddlev1.State_STATE_FAILED, &lastDay},
		{&t.Cancelled, heddlev1.State_STATE_CANCELLED, &lastDay},
		{&t.Skipped, heddlev1.State_STATE_SKIPPED, &lastDay},
		{&t.Unresolved, heddlev1.State_STATE_FAILED, nil},
	}
	const countsOfRuns = 3 // workflows, batches and approvals
	budget := sharedBudget{until: time.Now().Add(totalsBudget), searchesLeft: len(countsOfJobs) + countsOfRuns}
	for _, c := range countsOfJobs {
		*c.into, err = v.countJobs(ctx, c.state, c.endedFrom, budget.next(time.Now()))
		if err != nil {
			return nil, err
		}
	}
	running := []heddlev1.State{heddlev1.State_STATE_RUNNING}
	workflows, next, err := v.findWorkflows(ctx, &heddlev1.ListRequest{States: running, WholeFlows: true}, paging.LastKey, maxRunsCountedInScope, budget.next(time.Now()))
	if err != nil {
		return nil, err
	}
	t.Workflows = &heddlev1.Count{N: int64(len(workflows)), More: next != nil}
	batches, next, err := v.findBatches(ctx, &heddlev1.BatchServiceListRequest{States: running}, paging.LastKey, paging.Key{}, maxRunsCountedInScope, budget.next(time.Now()))
	if err != nil {
		return nil, err
	}
	t.Batches = &heddlev1.Count{N: int64(len(batches)), More: next != nil}
	approvals, nextApproval, err := v.findApprovals(ctx, firstApproval, maxRunsCountedInScope, budget.next(time.Now()))
	if err != nil {
		return nil, err
	}
	t.Approvals = &heddlev1.Count{N: int64(len(approvals)), More: nextApproval != nil}
	return t, v.countQueues(ctx, t)
}

// countJobs counts the jobs in a state, as far as the budget allows. endedFrom may be nil.
func (v *Views) countJobs(ctx context.Context, state heddlev1.State, endedFrom *time.Time, budget time.Duration) (*heddlev1.Count, error) {
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{States: []heddlev1.State{state}})
	if err != nil {
		return nil, err
	}
	f.endedFrom = endedFrom
	count := &heddlev1.Count{}
	stoppedAt, err := v.forEachWithinBudget(ctx, f, budget, func(*jobRow) error {
		count.N++
		return nil
	})
	count.More = !stoppedAt.IsZero()
	return count, err
}
