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

// StillMatching returns those jobs of the latest page that still match the operation's filter.
// Unless the operation posts a message, the leader holds the jobs by now, so they can neither start
// nor end. Jobs that were selected by id are all returned.
func (v *Views) StillMatching(ctx context.Context, op *RunningOperation, jobs []model.OperationJob) ([]model.OperationJob, error) {
	if len(jobs) == 0 || op.filter == nil {
		return jobs, nil
	}
	keys := make([]paging.Key, len(jobs))
	for i, j := range jobs {
		keys[i] = paging.Key{ID: j.ID.Workflow, Node: j.ID.Node}
	}
	rows, err := v.readStillMatching(ctx, op, keys)
	if err != nil {
		return nil, fmt.Errorf("jobs of operation %s: %w", op.ID, err)
	}
	matching := make([]model.OperationJob, len(rows))
	for i := range rows {
		matching[i] = operationJob(&rows[i])
	}
	return matching, nil
}

// readStillMatching reads those of some jobs that match op.filter now, and did when the operation started.
func (v *Views) readStillMatching(ctx context.Context, op *RunningOperation, keys []paging.Key) ([]jobRow, error) {
	// The read uses the main pool, so that the held jobs do not wait for people's reads.
	found, err := op.filter.readAndPrefilter(ctx, v.mainDB, keys)
	if err != nil {
		return nil, err
	}
	var rows []jobRow
	for _, k := range keys {
		if r := found[k]; r != nil && op.filter.matches(v, r) {
			rows = append(rows, *r)
		}
	}
	rows, err = op.filter.filterByResolved(ctx, v.mainDB, rows)
	if err == nil && op.Request.GetAction() == heddlev1.Action_ACTION_GIVE_UP {
		rows, err = withoutHandled(ctx, v.mainDB, rows)
	}
	if err != nil {
		return nil, err
	}
	return v.filterMatchedAtStart(ctx, op, rows)
}

// filterMatchedAtStart leaves out the rows that match an operation's filter now, but did not when it
// started. The Postgres snapshot in op.Snapshot says which rows existed then, so that does not
// depend on any clock or on the times in ids. Only open rows need op.filter.
func (v *Views) filterMatchedAtStart(ctx context.Context, op *RunningOperation, rows []jobRow) ([]jobRow, error) {
	ended := db.EndedThenParams{Seen: op.Snapshot}
	open := db.OpenThenParams{Seen: op.Snapshot, At: tables.TimeParam(op.StartedAt)}
	isRetry := op.Request.GetAction() == heddlev1.Action_ACTION_RETRY // its only open rows are those of stopping jobs
	for i := range rows {
		r := &rows[i]
		if r.State == tables.StateEnded {
			ended.Ords = append(ended.Ords, int32(i))
			ended.Ids = append(ended.Ids, r.WorkflowID)
			ended.Nodes = append(ended.Nodes, r.Node)
		} else if !isRetry {
			open.Ords = append(open.Ords, int32(i))
			open.Ids = append(open.Ids, r.WorkflowID)
			open.Nodes = append(open.Nodes, r.Node)
		}
	}
	matched := make([]bool, len(rows))
	if len(ended.Ords) > 0 {
		ended.First, ended.Last = tables.BoundsOf(ended.Ids)
		ords, err := v.mainDB.EndedThen(ctx, ended)
		if err != nil {
			return nil, err
		}
		for _, i := range ords {
			matched[i] = true
		}
	}
	if len(open.Ords) > 0 {
		open.WithError = op.filter.asksForError()
		open.First, open.Last = tables.BoundsOf(open.Ids)
		pastStates, err := v.mainDB.OpenThen(ctx, open)
		if err != nil {
			return nil, err
		}
		for _, w := range pastStates {
			matched[w.Ord] = v.hadStateAtStart(op, &rows[w.Ord], &w) && op.filter.matchesError(w.Error)
		}
	}
	if isRetry {
		if err := v.matchCancelledAtStart(ctx, op, rows, matched); err != nil {
			return nil, err
		}
	}
	matching := rows[:0]
	for i := range rows {
		if matched[i] {
			matching = append(matching, rows[i])
		}
	}
	return matching, nil
}

// hadStateAtStart reports whether an open job was in one of the filter's states when the operation
// started. If the job's row has changed since, was has what other tables say about its past.
func (v *Views) hadStateAtStart(op *RunningOperation, r *jobRow, was *db.OpenThenRow) bool {
	asked := op.filter.states
	firstStart := was.Attempted // the earliest start of the attempts that have ended since the snapshot
	switch {
	case r.State == tables.StateBlocked:
		return asked.Blocked // it was blocked then too, unless a retry of an earlier job has blocked it again
	case was.Changed && was.Released:
		return asked.Blocked // it has been released since
	case was.Changed && firstStart.Valid && !firstStart.Time.After(op.StartedAt):
		return asked.Running // its attempt had begun by then
	case was.Changed && firstStart.Valid:
		// The job was waiting, but its attempt has erased whether for its time or for a worker.
		return asked.Scheduled && asked.Available && asked.Retryable
	}
	then := jobState(r, op.StartedAt)
	lease, _, leased := v.leases().LeaseOf(uid.Job{Workflow: r.WorkflowID, Node: r.Node})
	if leased && canBeLeased(then) && lease.GrantedAt <= op.StartedAt.UnixMicro() {
		then = heddlev1.State_STATE_RUNNING
	}
	return asked.Has(then)
}
