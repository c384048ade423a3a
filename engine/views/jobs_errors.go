package views

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// asksForError reports whether the filter has a condition on the error. The error of an open job is
// that of its last attempt, if that failed.
func (f *jobFilter) asksForError() bool { return len(f.errorPatterns) > 0 }

// matchesError reports whether an error is one that the filter asks for.
func (f *jobFilter) matchesError(text string) bool {
	if !f.asksForError() {
		return true
	}
	if text == "" || f.errorGroup != "" && tables.ErrorGroup(text) != f.errorGroup {
		return false
	}
	text = strings.ToLower(text)
	return !slices.ContainsFunc(f.errorWords, func(word string) bool { return !strings.Contains(text, word) })
}

// addLastErrors sets the error in the rows of open jobs whose last attempts failed.
func addLastErrors(ctx context.Context, q *db.Queries, rows []*jobRow) error {
	var p db.LastFailuresParams
	for i, r := range rows {
		if r.State == tables.StateReleased && r.Attempt > 0 {
			p.Ords = append(p.Ords, int32(i))
			p.Ids = append(p.Ids, r.WorkflowID)
			p.Nodes = append(p.Nodes, r.Node)
		}
	}
	if len(p.Ords) == 0 {
		return nil
	}
	p.First, p.Last = tables.BoundsOf(p.Ids)
	found, err := q.LastFailures(ctx, p)
	for _, f := range found {
		rows[f.Ord].Error = f.Error
	}
	return err
}

// setError sets the error of a job from the columns error and error_codes, and returns its codes.
func setError(job *heddlev1.Job, text string, storedCodes *string) errcode.Set {
	codes := errtext.StoredCodes(storedCodes, text)
	job.Error = text
	job.ErrorCodes = codes.List()
	job.ErrorCodesComplete = text != ""
	return codes
}

// showLastErrors sets the error of each retryable job to that of its last attempt. For other waiting
// jobs that are held back or declined, it shows why. rows[i] is the row of jobs[i].
func (v *Views) showLastErrors(ctx context.Context, rows []jobRow, jobs []*heddlev1.Job) error {
	retryable := db.LastErrorsParams{}
	others := db.LastRefusalsParams{Codes: heldBackCodes}
	for i, j := range jobs {
		r := &rows[i]
		switch j.GetState() {
		case heddlev1.State_STATE_RETRYABLE:
			retryable.Ords = append(retryable.Ords, int32(i))
			retryable.Ids = append(retryable.Ids, r.WorkflowID)
			retryable.Nodes = append(retryable.Nodes, r.Node)
		case heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE:
			others.Ords = append(others.Ords, int32(i))
			others.Ids = append(others.Ids, r.WorkflowID)
			others.Nodes = append(others.Nodes, r.Node)
		}
	}
	if len(retryable.Ords) > 0 {
		retryable.First, retryable.Last = tables.BoundsOf(retryable.Ids)
		found, err := v.readDB.LastErrors(ctx, retryable)
		if err != nil {
			return err
		}
		for _, e := range found {
			if codes := setError(jobs[e.Ord], e.Error, e.ErrorCodes); codes.Has(errcode.Declined) {
				jobs[e.Ord].Error = shownDecline(e.Error)
			}
		}
	}
	if len(others.Ords) == 0 {
		return nil
	}
	others.First, others.Last = tables.BoundsOf(others.Ids)
	found, err := v.readDB.LastRefusals(ctx, others)
	for _, e := range found {
		codes := setError(jobs[e.Ord], e.Error, e.ErrorCodes)
		jobs[e.Ord].Error = errtext.HeldBack + refusalIn(e.Error)
		if codes.Has(errcode.Declined) {
			jobs[e.Ord].Error = shownDecline(e.Error)
		}
	}
	return err
}

// errorWordPattern returns a pattern for ILIKE that matches at least the errors which contain a word in lower case.
// Postgres folds letters by the database's locale: under C only those of ASCII, and under a Turkish one not I to i.
// The pattern therefore accepts anything in their place, and matchesError decides.
func errorWordPattern(word string) string {
	return "%" + strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII || r == 'i' {
			return '%'
		}
		return r
	}, tables.EscapeLike(word)) + "%"
}
