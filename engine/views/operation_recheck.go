package views

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// StillMatching looks again at jobs of the page that OperationPage gave last. They
// are held by now and so can neither start nor end: what does not match any more
// is left out. Jobs that were named one by one are left as they are.
func (v *Views) StillMatching(ctx context.Context, op *RunningOperation, jobs []model.OperationJob) ([]model.OperationJob, error) {
	if len(jobs) == 0 || op.filter == nil {
		return jobs, nil
	}
	fail := func(err error) ([]model.OperationJob, error) {
		return nil, fmt.Errorf("jobs of operation %s: %w", op.ID, err)
	}
	keys := make([]paging.Key, len(jobs))
	for i, j := range jobs {
		keys[i] = paging.Key{ID: j.ID.Workflow, Node: j.ID.Node}
	}
	found, err := op.filter.readRows(ctx, v.db, keys) // what is held does not wait for people's reads
	if err != nil {
		return fail(err)
	}
	var rows []viewRow
	for _, k := range keys {
		if r := found[k]; r != nil && op.filter.keeps(v, r) {
			rows = append(rows, *r)
		}
	}
	rows, err = v.matchedThen(ctx, op, rows)
	if err != nil {
		return fail(err)
	}
	matching := make([]model.OperationJob, len(rows))
	for i := range rows {
		matching[i] = operationJob(&rows[i])
	}
	return matching, nil
}

// matchedThen leaves out the rows that match an operation's filter now and did not
// when it was started. Which rows were there then, the operation's snapshot
// says: no clock and no id is asked.
func (v *Views) matchedThen(ctx context.Context, op *RunningOperation, rows []viewRow) ([]viewRow, error) {
	ended := db.EndedThenParams{Seen: op.Seen}
	open := db.OpenThenParams{Seen: op.Seen, At: tables.TimeParam(op.At), WithError: op.filter.ofErrors()}
	for i := range rows {
		r := &rows[i]
		if r.State == tables.StateEnded {
			ended.Ords, ended.Ids, ended.Nodes = append(ended.Ords, int32(i)), append(ended.Ids, r.WorkflowID), append(ended.Nodes, r.Node)
		} else {
			open.Ords, open.Ids, open.Nodes = append(open.Ords, int32(i)), append(open.Ids, r.WorkflowID), append(open.Nodes, r.Node)
		}
	}
	matched := make([]bool, len(rows))
	if len(ended.Ords) > 0 {
		ords, err := v.db.EndedThen(ctx, ended)
		if err != nil {
			return nil, err
		}
		for _, i := range ords {
			matched[i] = true
		}
	}
	if len(open.Ords) > 0 {
		were, err := v.db.OpenThen(ctx, open)
		if err != nil {
			return nil, err
		}
		for _, w := range were {
			matched[w.Ord] = v.matchedOpen(op, &rows[w.Ord], &w) && op.filter.keepsError(w.Error)
		}
	}
	kept := rows[:0]
	for i := range rows {
		if matched[i] {
			kept = append(kept, rows[i])
		}
	}
	return kept, nil
}

// matchedOpen reports whether a job that was open then was in one of the states
// of a filter. Of one that has moved since, its row tells where it is and other
// rows what it was.
func (v *Views) matchedOpen(op *RunningOperation, r *viewRow, was *db.OpenThenRow) bool {
	asked := op.filter.states
	switch {
	case r.State == tables.StateBlocked:
		return asked.Blocked // unless a retry before it has sent it back
	case was.Changed && was.Released:
		return asked.Blocked
	case was.Changed && was.Attempted.Valid && !was.Attempted.Time.After(op.At):
		return asked.Running
	case was.Changed && was.Attempted.Valid:
		// It waited: for its time or for a worker, the attempt has erased that.
		return asked.Scheduled && asked.Available && asked.Retryable
	}
	then := jobState(r, op.At)
	lease, _, leased := v.leases().LeaseOf(uid.Job{Workflow: r.WorkflowID, Node: r.Node})
	if leased && waits(then) && lease.GrantedAt <= op.At.UnixMicro() {
		then = heddlev1.State_STATE_RUNNING
	}
	return asked.Has(then)
}
