package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/text/english"
)

// exportSeries prints a line for each row and entry of a series, and then their sums.
func (p *program) exportSeries(ctx context.Context, e *dial.Engine, name string, bom, results bool) error {
	if results {
		return usageErrorf("--results applies to a single run, not to a series; name the run of one row, or omit the flag")
	}
	var o outage
	progress := p.progressLine()
	run := &report.Run{Workflows: bulkClient(e), Jobs: e.Jobs, Again: func(err error) bool { return o.pauseIfUnanswered(ctx, progress, err) }}
	ids, err := run.RunsOfSeries(ctx, name)
	if err != nil {
		return err
	}
	var table seriesTable
	var sums report.SeriesSums
	for i, id := range ids {
		progress.Show(fmt.Sprintf("reading: %d%%", 100*i/len(ids)))
		run.ID = id
		lines, err := run.SeriesLines(ctx)
		if err != nil && connect.CodeOf(err) != connect.CodeNotFound { // Retention may have removed it meanwhile.
			return err
		}
		for _, line := range lines {
			table.add(line)
			sums.Add(line)
		}
	}
	progress.Clear()
	if err := table.write(p, bom); err != nil {
		return err
	}
	p.sayf("%s: the report covers %s; it omits rows that were too old to start, "+
		"and rows whose runs were deleted or removed by retention", name, english.Count(len(ids), "row"))
	for _, sum := range sums {
		for _, line := range append([]string{sumText(sum)}, failureLines(sum, "  ")...) {
			p.sayf("%s", line)
		}
	}
	return nil
}

// seriesTable collects the lines of an export. Its columns are known only at the end, since a list may gain some in a year.
type seriesTable struct {
	columns listColumns
	// cells are in the order of columns, as far as those were known, and ownCells in that of ownColumns.
	cells, ownCells [][]string
}

func (t *seriesTable) add(l report.SeriesLine) {
	indexes := t.columns.add(l.Row.Columns)
	cells := t.columns.arrange(l.CurrentCells(), indexes)
	if last := len(t.cells) - 1; last >= 0 && slices.Equal(t.cells[last], cells) {
		cells = t.cells[last] // the lines of one row share their memory
	}
	t.cells = append(t.cells, cells)
	attempts := l.Job.GetAttempt()
	if l.Status == report.LeftOut && !l.Job.GetLeftOut() { // the attempt was that of reading the files
		attempts = 0
	}
	l.Error = errorWithLeaveOut(l.Line, "")
	t.ownCells = append(t.ownCells, ownCells(l.Line, attempts, l.Entry))
}

func (t *seriesTable) write(p *program, bom bool) (err error) {
	t.columns.renameClashes(nil)
	table := p.newExportWriter(slices.Concat([]string(t.columns), ownColumns), bom)
	for i := 0; i < len(t.cells) && err == nil; i++ {
		padding := make([]string, len(t.columns)-len(t.cells[i]))
		err = table.write(slices.Concat(t.cells[i], padding, t.ownCells[i]))
	}
	return errors.Join(err, table.flush())
}
