package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/campaign/report"
	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) exportCommand() *cobra.Command {
	var bom, flows, keys, results bool
	var limit int
	cmd := &cobra.Command{
		Use:   "export ID | --flows [WORD...] | --keys [WORD...]",
		Short: "export a run's status report, idempotency keys, or unfinished flows",
		Long: `Prints a report with one line for each row of a run's lists (its input tables), including excluded
rows. Each line has the row's own columns, followed by its status and error. If the workflow has no
lists, the report has one line for each job. If ID is the name of a series, it has one line for each
email of each row. docs/file-format.md describes the columns.

The format is CSV, or JSON Lines with --output json. In CSV, a cell that a spreadsheet would
interpret as a formula is prefixed with an apostrophe.

--results adds the fields of each job's result, in columns such as result.status and
result.json.code. Another workflow file can then use the export as its list.

--flows prints the open flows that match the search terms as JSON Lines, for use with PreviewFile in
the sdktest package. The output includes arguments, results and messages.

--keys prints the idempotency keys of the matching jobs and their steps, so that you can reconcile
them with another system's records. To find work that may have run twice, search for attempt:cutoff
after a crash, or for open:TIME after restoring a backup taken at TIME.

` + wordsHelp,
		Example: `heddle export 01a28863-1f0e
heddle export 01a28863-1f0e/emails -o json
heddle export --flows kind:cart --limit 100
heddle export --keys attempt:cutoff created:2d`,
		SuggestFor:  []string{"report", "dump", "account"},
		Annotations: allowsCSV,
		Args: func(cmd *cobra.Command, args []string) error {
			if flows || keys {
				return nil
			}
			return namedArgs("ID")(cmd, args)
		},
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case flows && keys:
				return usageErrorf("use --flows or --keys, not both")
			case results && (flows || keys):
				return usageErrorf("--results applies only to the export of a run; omit --flows and --keys")
			case cmd.Flags().Changed("limit") && !flows:
				return usageErrorf("--limit needs --flows")
			case cmd.Flags().Changed("limit") && limit < 1:
				return usageErrorf("--limit is %d; use at least 1, or omit it to export all flows", limit)
			case flows && (bom || p.format == output.CSV):
				return usageErrorf("--flows prints JSON Lines; omit --bom and --output")
			case flows:
				return p.exportFlows(cmd.Context(), args, limit)
			}
			if bom && p.format == output.JSON {
				return usageErrorf("use --bom or --output json, not both")
			}
			if keys {
				return p.exportKeys(cmd.Context(), args, bom)
			}
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			if isNameOfSeries(cmd.Context(), e, args[0]) {
				return p.exportSeries(cmd.Context(), e, args[0], bom, results)
			}
			n, err := p.lookUp(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			// An engine that has never answered is more likely a wrong address than a restart.
			if _, err := e.Workflows.Get(cmd.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: n.workflow})); err != nil {
				return err
			}
			run, err := p.loadRun(cmd.Context(), e, n.workflow)
			if err != nil {
				return err
			}
			x, err := newRunExport(run, n.numberOrRoot())
			if err != nil {
				return err
			}
			if err := x.findLeftOutElsewhere(cmd.Context(), run); err != nil {
				return err
			}
			x.columns.renameClashes(nil)
			if results {
				x.results, err = p.readResults(cmd.Context(), e, run, x)
				if err != nil {
					return err
				}
				defer x.results.Close()
			}
			table := p.newExportWriter(x.allColumns(), bom)
			err = x.writeLines(cmd.Context(), run, table)
			err = errors.Join(err, table.flush(), incompleteResultsError(x.results))
			p.warnOfNextRun(run, x)
			return err
		},
	}
	cmd.Flags().BoolVar(&bom, "bom", false, "start with a byte order mark, which Excel needs to display characters such as é")
	cmd.Flags().BoolVar(&results, "results", false, "add a column for each field of the jobs' results")
	cmd.Flags().BoolVar(&flows, "flows", false, "print the history of unfinished flows, for replay tests of new code")
	cmd.Flags().BoolVar(&keys, "keys", false, "print the idempotency keys of jobs and steps, such as those that may have run twice")
	cmd.Flags().IntVar(&limit, "limit", 0, "with --flows, the maximum number of flows to print, newest first")
	return cmd
}

// runExport is the part of a run that is exported.
type runExport struct {
	batches map[int32]bool // the batch that was named, and the batches in it
	// columnIndexes has, for each exported list, the column of each of its cells. It is empty for a table of jobs.
	columnIndexes  map[*report.List][]int
	isWhole        map[*report.List]bool // the list is exported in full, including the rows that were left out
	columns        listColumns
	hasBatchColumn bool            // set for a table of jobs if the run has batches
	results        *report.Results // nil unless they are exported
	// otherListByID maps the Identity of an id to a list that is not exported, and that left it out during the run.
	otherListByID map[string]string
	// hasOpenWork and hasLeftOutLater are about the whole run. writeLines sets them.
	hasOpenWork, hasLeftOutLater bool
}

// newRunExport selects what to export of a batch. Batch 0 is the whole run.
func newRunExport(run *report.Run, batch int32) (*runExport, error) {
	x := &runExport{batches: map[int32]bool{batch: true}, columnIndexes: map[*report.List][]int{}, isWhole: map[*report.List]bool{}}
	all := run.Workflow.GetBatches()
	at := slices.IndexFunc(all, func(b *heddlev1.Batch) bool { return b.GetNode() == batch })
	if batch != 0 && at < 0 {
		return nil, usageErrorf("%s/%d is not a batch; name a workflow or a batch", run.ID, batch)
	}
	for _, l := range run.Lists {
		// An entry's name also selects the rows that were added to it, and the lists of the file that it runs.
		x.isWhole[l] = batch == 0 || batch == l.Batch.GetNode() || strings.HasPrefix(l.Name()+"/", all[at].GetPath()+"/")
		if x.isWhole[l] {
			x.batches[l.Batch.GetNode()] = true
		} else if all[at].GetParent() != l.Batch.GetNode() {
			continue
		}
		x.columnIndexes[l] = x.columns.add(l.List.Columns)
	}
	for _, b := range all {
		x.batches[b.GetNode()] = x.batches[b.GetNode()] || x.batches[b.GetParent()]
	}
	if len(x.columnIndexes) == 0 {
		x.columns = []string{"name", "kind"}
		x.hasBatchColumn = len(all) > 0
	}
	return x, nil
}

// cellsOf returns the cells of a line, or nil if the line is not exported.
func (x *runExport) cellsOf(l report.Line) []string {
	indexes, isRow := x.columnIndexes[l.List]
	isSelected := x.isWhole[l.List] // a row that was left out has no job
	if l.Job != nil {
		isSelected = x.batches[l.Job.GetBatch()]
	}
	if !isSelected || !isRow && len(x.columnIndexes) > 0 {
		return nil
	}
	cells := x.columns.arrange(l.CurrentCells(), indexes)
	if !isRow {
		cells[0] = l.Job.GetName()
		cells[1] = l.Job.GetKind()
	}
	list := ""
	if l.List != nil {
		list = l.List.Name()
		l.Error = errorWithLeaveOut(l, x.otherListByID[rows.Identity(l.Row.ID)])
	}
	return append(cells, ownCells(l, l.Job.GetAttempt(), list)...)
}

// allColumns returns the columns of the lists, Heddle's own, and those of the results.
func (x *runExport) allColumns() []string {
	columns := slices.Concat([]string(x.columns), ownColumns)
	if x.results != nil {
		columns = append(columns, x.results.Columns...)
	}
	if x.hasBatchColumn { // it comes last, so that the released columns keep their positions
		columns = append(columns, "heddle_batch")
	}
	return columns
}

// writeLines prints the exported lines. It returns an error if rows of the lists are missing.
func (x *runExport) writeLines(ctx context.Context, run *report.Run, table *exportWriter) error {
	missing := 0
	for l, whole := range x.isWhole {
		if whole {
			missing += l.List.Read
		}
	}
	adder := "" // the path of a job that has yet to add rows
	err := run.Each(ctx, true, func(l report.Line) error {
		if run.IsAddingRows(l) {
			adder = run.PathOf(l.Job)
		}
		x.noteForNextRun(run, l)
		cells := x.cellsOf(l)
		if cells == nil {
			return nil
		} else if x.isWhole[l.List] {
			missing--
		}
		if x.results != nil {
			fields, err := x.results.Cells(ctx, l)
			if err != nil {
				return err
			}
			cells = append(cells, fields...)
		}
		if x.hasBatchColumn {
			cells = append(cells, l.Job.GetBatchPath())
		}
		return table.write(cells)
	})
	switch {
	case err != nil || missing <= 0:
		return err
	case adder != "":
		return fmt.Errorf("the export is incomplete: %s has not yet added %s of the rows; repeat the command after that job succeeds", adder, english.Number(missing))
	}
	return fmt.Errorf("the export is incomplete: the engine no longer has %s of the rows", english.Number(missing))
}
