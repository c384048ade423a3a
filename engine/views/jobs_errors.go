package views

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/retry"
)

// ofErrors reports whether the filter asks for errors. That of an open job is the one of its
// last attempt, if that failed.
func (f *jobFilter) ofErrors() bool { return len(f.patterns) > 0 }

// keepsError reports whether an error is one that the filter asks for.
func (f *jobFilter) keepsError(text string) bool {
	if !f.ofErrors() {
		return true
	}
	if text == "" || f.errorGroup != "" && tables.ErrorGroup(text) != f.errorGroup {
		return false
	}
	text = strings.ToLower(text)
	return !slices.ContainsFunc(f.errors, func(word string) bool { return !strings.Contains(text, word) })
}

// readRows reads jobs by their keys, with all that keeps needs. It leaves out those that the conditions on flows exclude.
func (f *jobFilter) readRows(ctx context.Context, q *db.Queries, keys []paging.Key) (map[paging.Key]*viewRow, error) {
	rows, err := readRows(ctx, q, keys)
	if err == nil {
		err = f.dropOthers(ctx, q, rows)
	}
	if err == nil {
		err = f.dropStandingElsewhere(ctx, q, rows)
	}
	if err == nil {
		err = f.dropUncut(ctx, q, rows)
	}
	if err != nil || !f.ofErrors() {
		return rows, err
	}
	return rows, addFailures(ctx, q, slices.Collect(maps.Values(rows)))
}

// failingBetween reads the open jobs that have had an attempt, due or not, with their errors.
func failingBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]viewRow, error) {
	alsoDue := *f
	alsoDue.now = time.Unix(0, 0)
	between := againBetween(q, &alsoDue)
	return func(ctx context.Context, from, low paging.Key, limit int) ([]viewRow, error) {
		rows, err := between(ctx, from, low, limit)
		if err != nil {
			return nil, err
		}
		each := make([]*viewRow, len(rows))
		for i := range rows {
			each[i] = &rows[i]
		}
		return rows, addFailures(ctx, q, each)
	}
}

// addFailures gives the rows of open jobs the errors of their last attempts, if those failed.
func addFailures(ctx context.Context, q *db.Queries, rows []*viewRow) error {
	var p db.LastFailuresParams
	for i, r := range rows {
		if r.State == tables.StateReleased && r.Attempt > 0 {
			p.Ords, p.Ids, p.Nodes = append(p.Ords, int32(i)), append(p.Ids, r.WorkflowID), append(p.Nodes, r.Node)
		}
	}
	if len(p.Ords) == 0 {
		return nil
	}
	found, err := q.LastFailures(ctx, p)
	for _, f := range found {
		rows[f.Ord].Error = f.Error
	}
	return err
}

// lastErrors gives retryable jobs the errors of their latest attempts, and tells of other waiting
// jobs if those were turned away. The rows are those of the jobs.
func (v *Views) lastErrors(ctx context.Context, rows []viewRow, jobs []*heddlev1.Job) error {
	retryable, others := db.LastErrorsParams{}, db.LastRefusalsParams{Mark: retry.MailsHeld}
	for i, j := range jobs {
		switch state, r := j.GetState(), &rows[i]; {
		case state == heddlev1.State_STATE_RETRYABLE:
			retryable.Ords, retryable.Ids, retryable.Nodes = append(retryable.Ords, int32(i)), append(retryable.Ids, r.WorkflowID), append(retryable.Nodes, r.Node)
		case state == heddlev1.State_STATE_SCHEDULED, state == heddlev1.State_STATE_AVAILABLE:
			others.Ords, others.Ids, others.Nodes = append(others.Ords, int32(i)), append(others.Ids, r.WorkflowID), append(others.Nodes, r.Node)
		}
	}
	if len(retryable.Ords) > 0 {
		found, err := v.rdb.LastErrors(ctx, retryable)
		if err != nil {
			return err
		}
		for _, e := range found {
			jobs[e.Ord].Error = e.Error
		}
	}
	if len(others.Ords) == 0 {
		return nil
	}
	found, err := v.rdb.LastRefusals(ctx, others)
	for _, e := range found {
		jobs[e.Ord].Error = retry.HeldBack + refusal(e.Error)
	}
	return err
}
