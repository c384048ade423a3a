package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/leftout"
	"github.com/heddle-io/heddle/internal/series"
)

// namesSeries reports whether a word is the name of a series that has begun, and neither an id nor a unique key. After an
// error it reports false, and the caller meets that error when it seeks the run.
func namesSeries(ctx context.Context, e *dial.Engine, word string) bool {
	if wholeID.MatchString(word) || strings.Contains(word, "/") {
		return false
	}
	res, err := e.Workflows.FindRows(ctx, connect.NewRequest(&heddlev1.FindRowsRequest{Name: word}))
	if err != nil || !res.Msg.GetHasBegun() {
		return false
	}
	_, err = find(ctx, e, word)
	return isUnknownRun(err)
}

// exportSeries prints a line for each row and entry of a series, and then their sums.
func (p *program) exportSeries(ctx context.Context, e *dial.Engine, name string, bom, results bool) error {
	if results {
		return usage("--results is for the table of one run; name the run of a row, or leave the flag out")
	}
	var o outage
	progress := p.progressLine()
	run := &account.Run{Workflows: bulkClient(e), Jobs: e.Jobs, Again: func(err error) bool { return o.again(ctx, progress, err) }}
	ids, err := run.RunsOfSeries(ctx, name)
	if err != nil {
		return err
	}
	var table seriesTable
	var sums account.SeriesSums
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
	p.tell("%s: the engine has the runs of %s; it keeps only a key of rows that were old, deleted, or removed by retention", name, workfile.Count(len(ids), "row"))
	for _, sum := range sums {
		for _, line := range append([]string{sum.String()}, cases(sum, "  ")...) {
			p.tell("%s", line)
		}
	}
	return nil
}

// seriesTable collects the lines of an export. Its columns are known only at the end, since a list may gain some in a year.
type seriesTable struct {
	columns []string
	// cells are in the order of columns, as far as those were known, and ownCells in that of ownColumns.
	cells, ownCells [][]string
}

func (t *seriesTable) add(l account.SeriesLine) {
	cells := make([]string, len(t.columns))
	for i, name := range l.Row.Columns {
		for slices.Contains(ownColumns, name) { // the list is an earlier export
			name = "earlier_" + name
		}
		at := slices.IndexFunc(t.columns, func(column string) bool { return strings.EqualFold(column, name) })
		if at < 0 {
			at = len(t.columns)
			t.columns, cells = append(t.columns, name), append(cells, "")
		}
		if i < len(l.Row.Cells) {
			cells[at] = l.Row.Cells[i]
		}
	}
	if last := len(t.cells) - 1; last >= 0 && slices.Equal(t.cells[last], cells) {
		cells = t.cells[last] // the lines of one row share their memory
	}
	t.cells = append(t.cells, cells)
	attempts := l.Job.GetAttempt()
	if l.Status == account.LeftOut && !l.Job.GetLeftOut() { // the attempt was that of reading the files
		attempts = 0
	}
	t.ownCells = append(t.ownCells, []string{l.Status, strconv.Itoa(int(attempts)), markedError(l.Line, ""), l.Doubt, l.Job.GetId(), l.Entry})
}

func (t *seriesTable) write(p *program, bom bool) (err error) {
	out := bufio.NewWriterSize(p.out, 64<<10)
	if bom {
		_, _ = out.WriteString("\uFEFF") // Flush returns the error
	}
	columns, csv := slices.Concat(t.columns, ownColumns), output.NewCSVWriter(out)
	write := func(cells []string) error { return writeJSONLine(out, columns, cells) }
	if p.format != output.JSON {
		write = csv.Write
		err = write(columns)
	}
	for i := 0; i < len(t.cells) && err == nil; i++ {
		err = write(slices.Concat(t.cells[i], make([]string, len(t.columns)-len(t.cells[i])), t.ownCells[i]))
	}
	return errors.Join(err, csv.Flush(), out.Flush())
}

func (p *program) free() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "free SERIES ID",
		Short: "let a series start a row again",
		Long: `A series remembers each row by a key, also after the row's run is gone. This command frees that key. If the list
has the row, the next reading starts the series for it from the beginning. ID is the row's id, such as an address.`,
		Example:    "heddle free welcome ada@example.com",
		SuggestFor: []string{"forget", "restart", "series"},
		Args:       takes("SERIES", "ID"),
	}
	return p.calls(cmd, func(ctx context.Context, e *dial.Engine, args []string) error {
		name, id := args[0], args[1]
		rows := []string{workfile.RowHash(name, id)}
		res, err := e.Workflows.HoldRows(ctx, connect.NewRequest(&heddlev1.HoldRowsRequest{Name: name, Rows: rows, Free: true}))
		if err != nil {
			return err
		}
		if res.Msg.GetChanged() > 0 {
			return p.out.Line("%s%s is new to %s again; if the list has that row, the next reading starts it", p.on(), output.Plain(id), output.Plain(name))
		}
		found, err := e.Workflows.FindRows(ctx, connect.NewRequest(&heddlev1.FindRowsRequest{Name: name, Rows: rows}))
		switch {
		case err != nil:
			return err
		case !found.Msg.GetHasBegun():
			return fmt.Errorf("no series with the name %q has started a row; give the name at the top of its file", name)
		case len(found.Msg.GetNewRows()) > 0:
			return fmt.Errorf("%s does not remember %s, so there is nothing to free", name, id)
		}
		return fmt.Errorf("the run of %s is still open, so the row was not freed; wait for its end, or stop it: %s", id, p.command("cancel", series.Key(name, rows[0])))
	})
}

// runsInSeries returns the runs of the rows of a series that have the people as their ids.
func (l *leaving) runsInSeries(ctx context.Context, name string) (runs []node, err error) {
	for _, who := range l.people {
		id, err := runOfKey(ctx, l.e, series.Key(name, workfile.RowHash(name, who)))
		if err == nil {
			_, err = l.e.Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id}))
		}
		switch {
		case err == nil:
			runs = append(runs, node{id, -1})
		case isUnknownRun(err):
			l.result.Problems = append(l.result.Problems, fmt.Sprintf("%s has started no row with the id %s, but a later reading may; to prevent that, add it to except", name, who))
		case connect.CodeOf(err) != connect.CodeNotFound: // else only the key is left
			return nil, err
		}
	}
	return runs, nil
}

// isOfOthersInSeries reports whether a job belongs to a series, and to no row that has one of the people in a cell. people
// has their identities. A row that cannot be read may have them.
func isOfOthersInSeries(job *heddlev1.Job, people map[string]string) bool {
	headers := job.GetOptions().GetHeaders()
	if headers[series.Header] == "" {
		return false
	}
	row, hasRow := workfile.RowOf(headers)
	if !hasRow {
		return headers[leftout.RowHeader] == "" // The jobs after a reading's question have none.
	}
	return !slices.ContainsFunc(row.Cells, func(cell string) bool { return people[workfile.Identity(strings.TrimSpace(cell))] != "" })
}
