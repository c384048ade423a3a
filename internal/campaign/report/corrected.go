package report

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// CurrentRow returns the row of a line with the cells that its job has now. A retry may have corrected them, and with
// them the id.
func (r *Run) CurrentRow(ctx context.Context, line Line) (rows.Row, error) {
	if !line.mayHaveNewArgs {
		return line.Row, nil
	}
	job, err := r.Job(ctx, line.Job.GetNode())
	if len(job.GetFormerArgs()) == 0 {
		return line.Row, err
	}
	row, _ := line.correctedBy(job)
	return row, nil
}

// CurrentCells returns the cells of CurrentRow. The line must come from SeriesLines, or from Each with doubts.
func (l Line) CurrentCells() []string {
	if l.correctedCells != nil {
		return l.correctedCells
	}
	return l.Row.Cells
}

// noteCorrection completes the line of a row whose job has got other arguments.
//
// The error keeps the replaced cells. If an export is used as a suppression list, it then holds back the old address too.
// They must not end the error, because its end says whether the row is on a suppression list.
func (l *Line) noteCorrection(job *heddlev1.Job) {
	row, replaced := l.correctedBy(job)
	note := "retried with other values: " + string(valuesOf(job))
	if len(replaced) > 0 {
		note += " instead of " + string(placeholder.JSON(replaced))
	}
	l.correctedCells, l.Error = row.Cells, strings.TrimSuffix(note+"; "+l.Error, "; ")
}

// correctedBy returns the line's row with the cells in a job's arguments, and the cells that those replace, by column.
func (l Line) correctedBy(job *heddlev1.Job) (row rows.Row, replaced map[string]string) {
	row, idColumn := l.Row, ""
	if l.List != nil {
		row.Columns, idColumn = l.List.List.Columns, l.List.List.ID
	}
	row = row.WithCells(nil, "") // It then has a cell for each column.
	changed, replaced := map[string]string{}, map[string]string{}
	l.eachCellIn(job, func(ref *placeholder.Ref, cell string) {
		if at := rows.ColumnAt(row.Columns, ref.Field); at >= 0 && cell != cmp.Or(row.Cells[at], ref.Or) {
			changed[ref.Field], replaced[row.Columns[at]] = cell, row.Cells[at]
		}
	})
	row = row.WithCells(changed, idColumn)
	row.Columns = l.Row.Columns
	return row, replaced
}

// eachCellIn calls do with the cells in a job's arguments. A kind of the user's own has them in the fields whose
// template is just one placeholder.
func (l Line) eachCellIn(job *heddlev1.Job, do func(ref *placeholder.Ref, cell string)) {
	var call placeholder.Call
	if placeholder.Ready(job.GetKind()) && json.Unmarshal(job.GetArgs(), &call) == nil {
		for column, cell := range call.Row {
			do(&placeholder.Ref{Field: column}, cell)
		}
		return
	}
	var templates, fields map[string]any
	if l.List == nil || json.Unmarshal(l.List.Args, &templates) != nil || json.Unmarshal(job.GetArgs(), &fields) != nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		template, _ := templates[name].(string)
		text, _ := placeholder.Parse(template)
		cell, isText := fields[name].(string)
		if !isText || len(text) != 1 {
			continue
		}
		if ref := text[0].Ref; ref != nil && ref.Source == placeholder.Row && !ref.Shown && !ref.URL && !ref.Lines {
			do(ref, cell)
		}
	}
}

// valuesOf returns the cells in the arguments of a job, or else all of its arguments.
func valuesOf(job *heddlev1.Job) []byte {
	var call placeholder.Call
	if json.Unmarshal(job.GetArgs(), &call) != nil || call.Row == nil {
		return job.GetArgs()
	}
	return placeholder.JSON(call.Row)
}
