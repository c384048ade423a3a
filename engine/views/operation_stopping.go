package views

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A bulk retry selects a cancelled job that is still stopping as if it had already ended as cancelled. It looks for such
// jobs before it searches the ended ones, so that a job which ends in between is found by at least one of the searches.

// maxEntriesForStopping is how many of the newest audit entries are searched for stopping flows that have no lease.
const maxEntriesForStopping = 20_000

// isStopping reports whether a job or flow was cancelled, and ends as cancelled with its next report, unless it succeeds.
func isStopping(r *jobRow) bool {
	if r.State == tables.StateEnded {
		return false
	}
	if r.Flags&tables.FlagFlow != 0 {
		return r.Flags&(tables.FlagStopping|tables.FlagCancelled|tables.FlagOverdue|tables.FlagReplaced) == tables.FlagStopping
	}
	return r.Flags&(tables.FlagCancelled|tables.FlagLeftOut|tables.FlagReplaced) == tables.FlagCancelled
}

// asCancelled returns the row that a stopping job would have if it ended now. Its error is not known yet.
func asCancelled(r *jobRow, now time.Time) *jobRow {
	ended := *r
	ended.State, ended.Outcome, ended.FinishedAt, ended.Error = tables.StateEnded, int16(dag.Cancelled), tables.TimeParam(now), ""
	return &ended
}

// includeStoppingFor makes stopping jobs match the filter of a retry, if cancelled jobs do.
func (f *jobFilter) includeStoppingFor(action heddlev1.Action) {
	f.takesStopping = action == heddlev1.Action_ACTION_RETRY && f.states.Has(heddlev1.State_STATE_CANCELLED)
}

// findStopping returns all stopping jobs that match a filter.
func (v *Views) findStopping(ctx context.Context, f *jobFilter) (stopping []jobRow, err error) {
	if !f.takesStopping || f.matchesNothing || f.asksForError() {
		return nil, nil
	}
	params := db.StoppingCandidatesParams{First: f.floor.ID, Last: f.top.ID, MaxEntries: maxEntriesForStopping}
	for _, lease := range v.leases().LeasedBefore(uid.Job{Workflow: f.top.ID, Node: f.top.Node}, math.MaxInt32) {
		if uid.Compare(lease.Job.Workflow, f.floor.ID) >= 0 {
			params.Ids, params.Nodes = append(params.Ids, lease.Job.Workflow), append(params.Nodes, lease.Job.Node)
		}
	}
	candidates, err := v.readDB.StoppingCandidates(ctx, params)
	if err != nil {
		return nil, err
	}
	for chunk := range slices.Chunk(candidates, maxKeysPerRead) {
		keys := make([]paging.Key, len(chunk))
		for i, job := range chunk {
			keys[i] = paging.Key{ID: job.ID, Node: job.Node}
		}
		rows, err := f.readAndPrefilter(ctx, v.readDB, keys)
		if err != nil {
			return nil, err
		}
		for _, k := range slices.SortedFunc(maps.Keys(rows), paging.Key.Compare) {
			if r := rows[k]; isStopping(r) && f.matches(v, r) {
				stopping = append(stopping, *r)
			}
		}
	}
	stopping, err = f.filterByResolved(ctx, v.readDB, stopping)
	if err != nil || f.args == "" {
		return stopping, err
	}
	return v.filterByArgs(ctx, f, stopping)
}

// withoutRows removes from rows the jobs that are among some others.
func withoutRows(rows, others []jobRow) []jobRow {
	isOther := make(map[paging.Key]bool, len(others))
	for i := range others {
		isOther[rowKey(&others[i])] = true
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool { return isOther[rowKey(&r)] })
}

// readCancels returns what the audit log says about the cancellations of those rows that meet a condition.
// The snapshot may be empty.
func readCancels(ctx context.Context, q *db.Queries, rows []jobRow, snapshot string, wanted func(i int) bool) (map[uid.Job]db.CancelsOfJobsRow, error) {
	params := db.CancelsOfJobsParams{Seen: snapshot}
	for i := range rows {
		if wanted(i) {
			params.Ids, params.Nodes = append(params.Ids, rows[i].WorkflowID), append(params.Nodes, rows[i].Node)
		}
	}
	if len(params.Ids) == 0 {
		return nil, nil
	}
	found, err := q.CancelsOfJobs(ctx, params)
	cancels := make(map[uid.Job]db.CancelsOfJobsRow, len(found))
	for _, c := range found {
		cancels[uid.Job{Workflow: c.ID, Node: c.Node}] = c
	}
	return cancels, err
}

// matchCancelledAtStart sets matched for the rows that were stopping when a retry started. They may have stopped since.
// A job that was cancelled only with its batch is left out, because it cannot be retried without that batch.
func (v *Views) matchCancelledAtStart(ctx context.Context, op *RunningOperation, rows []jobRow, matched []bool) error {
	cancels, err := readCancels(ctx, v.mainDB, rows, op.Snapshot, func(i int) bool {
		r := &rows[i]
		hasStopped := dag.Outcome(r.Outcome) == dag.Cancelled && r.Flags&tables.FlagStopped == 0 // and not because of FailFast
		return !matched[i] && (isStopping(r) || hasStopped)
	})
	for i := range rows {
		matched[i] = matched[i] || cancels[jobIDOf(&rows[i])].IsEarlier
	}
	return err
}
