package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/workfile"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/placeholder"
)

func (p *program) export() *cobra.Command {
	var bom, flows, keys, results bool
	var limit int
	cmd := &cobra.Command{
		Use:   "export ID | --flows [WORD...] | --keys [WORD...]",
		Short: "a table with the status of each row or job, idempotency keys, or open flows",
		Long: `Prints each row of a run's lists with its columns, and then heddle_status, heddle_attempts, heddle_error,
heddle_doubt, heddle_job and heddle_list. Rows that were left out are there too. If the workflow has no lists, it
prints a row for each job. The table is CSV or, with --output json, JSON Lines. In CSV, a cell that a spreadsheet
would take for a formula begins with '. With the name of a series in place of ID, it prints a line for each row and
letter, and adds them up.

With --results, the fields of each job's result follow, in columns such as result.status and result.json.code.
The table can be the list of the next file.

With --flows, it prints the open flows that match the search words as JSON Lines, for sdktest's PreviewFile. They
contain arguments, results and messages.

With --keys, it prints the idempotency keys of the jobs that match and of their steps, to hold them against the books of
another system. attempt:cutoff finds the work that may have been done twice after a crash, and open:TIME that after
the restore of a backup from that time.

` + wordsHelp,
		Example: `heddle export 01a28863-1f0e
heddle export 01a28863-1f0e/emails -o json
heddle export --flows kind:cart --limit 100
heddle export --keys attempt:cutoff created:2d`,
		SuggestFor:  []string{"report", "dump", "account"},
		Annotations: withRows,
		Args: func(cmd *cobra.Command, args []string) error {
			if flows || keys {
				return nil
			}
			return takes("ID")(cmd, args)
		},
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case flows && keys:
				return usage("use --flows or --keys, not both")
			case results && (flows || keys):
				return usage("--results is for the table of a run; leave out --flows and --keys")
			case cmd.Flags().Changed("limit") && !flows:
				return usage("--limit needs --flows")
			case cmd.Flags().Changed("limit") && limit < 1:
				return usage("--limit is %d; give at least 1, or leave it out to get all flows", limit)
			case flows && (bom || p.format == output.CSV):
				return usage("--flows prints JSON Lines; leave out --bom and --output")
			case flows:
				return p.exportFlows(cmd.Context(), args, limit)
			}
			if bom && p.format == output.JSON {
				return usage("use --bom or --output json, not both")
			}
			if keys {
				return p.exportKeys(cmd.Context(), args, bom)
			}
			e, err := p.open()
			if err != nil {
				return err
			}
			if namesSeries(cmd.Context(), e, args[0]) {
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
			x, err := exportedOf(run, max(n.number, 0))
			if err != nil {
				return err
			}
			if err := x.findLeftOutElsewhere(cmd.Context(), run); err != nil {
				return err
			}
			if results {
				x.results, err = p.readResults(cmd.Context(), e, run, x)
				if err != nil {
					return err
				}
				defer x.results.Close()
			}
			out := bufio.NewWriterSize(p.out, 64<<10)
			if bom {
				_, _ = out.WriteString("\uFEFF") // Flush returns the error
			}
			return errors.Join(p.exportRun(cmd.Context(), run, x, out), out.Flush(), missingResults(x.results))
		},
	}
	cmd.Flags().BoolVar(&bom, "bom", false, "begin with a byte order mark, which Excel needs to show letters such as é")
	cmd.Flags().BoolVar(&results, "results", false, "add a column for each field of the jobs' results")
	cmd.Flags().BoolVar(&flows, "flows", false, "print open flows with their calls and messages, to test new code against them")
	cmd.Flags().BoolVar(&keys, "keys", false, "print the idempotency keys of jobs and steps, such as those that may have run twice")
	cmd.Flags().IntVar(&limit, "limit", 0, "with --flows, print only so many, from the newest run on")
	return cmd
}

var ownColumns = []string{"heddle_status", "heddle_attempts", "heddle_error", "heddle_doubt", "heddle_job", "heddle_list"}

// exported is the part of a run that is exported.
type exported struct {
	batches map[int32]bool // the one that was named, and those in it
	// places says in which of the columns the cells of each list are. It is empty for a table of jobs.
	places  map[*account.List][]int
	whole   map[*account.List]bool // with the rows that were left out
	columns []string
	results *account.Results // nil unless they are exported
	// leftOutOf has a list that is not exported, by the Identity of each id that was left out of it during the run.
	leftOutOf map[string]string
}

func exportedOf(run *account.Run, batch int32) (*exported, error) {
	x := &exported{batches: map[int32]bool{batch: true}, places: map[*account.List][]int{}, whole: map[*account.List]bool{}}
	all := run.Workflow.GetBatches()
	at := slices.IndexFunc(all, func(b *heddlev1.Batch) bool { return b.GetNode() == batch })
	if batch != 0 && at < 0 {
		return nil, usage("%s/%d is not a batch; name a workflow or a batch", run.ID, batch)
	}
	for _, l := range run.Lists {
		// An entry's name also selects the rows that were added to it, and the lists of the file that it runs.
		x.whole[l] = batch == 0 || batch == l.Batch.GetNode() || strings.HasPrefix(l.Name()+"/", all[at].GetPath()+"/")
		if x.whole[l] {
			x.batches[l.Batch.GetNode()] = true
		} else if all[at].GetParent() != l.Batch.GetNode() {
			continue
		}
		x.places[l] = []int{}
		for _, name := range l.List.Columns {
			for slices.Contains(ownColumns, name) { // the list is an earlier export
				name = "earlier_" + name
			}
			x.places[l] = append(x.places[l], x.placeOf(name, x.places[l]))
		}
	}
	for _, b := range all {
		x.batches[b.GetNode()] = x.batches[b.GetNode()] || x.batches[b.GetParent()]
	}
	if len(x.places) == 0 {
		x.columns = []string{"name", "kind"}
	}
	return x, nil
}

// placeOf returns the column for a list's cells of a name, and adds it if it is new. Lists that differ only in the
// letter case of a name share its column, since a reader of the table could not tell two apart.
func (x *exported) placeOf(name string, taken []int) int {
	for at, column := range x.columns {
		if strings.EqualFold(column, name) && !slices.Contains(taken, at) {
			return at
		}
	}
	x.columns = append(x.columns, name)
	return len(x.columns) - 1
}

// cells returns nil for a line that is not exported.
func (x *exported) cells(l account.Line) []string {
	places, isRow := x.places[l.List]
	if len(x.places) > 0 && !isRow || l.Job == nil && !x.whole[l.List] || l.Job != nil && !x.batches[l.Job.GetBatch()] {
		return nil
	}
	cells := make([]string, len(x.columns), len(x.columns)+len(ownColumns))
	if !isRow {
		cells[0], cells[1] = l.Job.GetName(), l.Job.GetKind()
	}
	for i, cell := range l.Row.Cells[:min(len(places), len(l.Row.Cells))] {
		cells[places[i]] = cell
	}
	list := ""
	if l.List != nil {
		list, l.Error = l.List.Name(), markedError(l, x.leftOutOf[workfile.Identity(l.Row.ID)])
	}
	return append(cells, l.Status, strconv.Itoa(int(l.Job.GetAttempt())), l.Error, l.Doubt, l.Job.GetId(), list)
}

func (p *program) exportRun(ctx context.Context, run *account.Run, x *exported, out io.Writer) error {
	columns := slices.Concat(x.columns, ownColumns)
	if x.results != nil {
		columns = append(columns, x.results.Columns...)
	}
	write := func(cells []string) error { return writeJSONLine(out, columns, cells) }
	if p.format != output.JSON {
		w := output.NewCSVWriter(out)
		defer func() { _ = w.Flush() }() // out keeps the error
		write = w.Write
		if err := write(columns); err != nil {
			return err
		}
	}
	missing := 0
	for l, whole := range x.whole {
		if whole {
			missing += l.List.Read
		}
	}
	adder := ""
	err := run.Each(ctx, true, func(l account.Line) error {
		if run.IsAddingRows(l) {
			adder = run.PathOf(l.Job)
		}
		cells := x.cells(l)
		if cells == nil {
			return nil
		} else if x.whole[l.List] {
			missing--
		}
		if x.results != nil {
			fields, err := x.results.Cells(ctx, l)
			if err != nil {
				return err
			}
			cells = append(cells, fields...)
		}
		return write(cells)
	})
	switch {
	case err != nil || missing <= 0:
		return err
	case adder != "":
		return fmt.Errorf("the table is not complete: %s has yet to add %s of the rows; repeat the command once that job has succeeded", adder, number(missing))
	}
	return fmt.Errorf("the table is not complete: the engine no longer has %s of the rows", number(missing))
}

func writeJSONLine(out io.Writer, columns, cells []string) error {
	line := []byte{'{'}
	for i, name := range columns {
		value := []byte(cells[i])
		if name != "heddle_attempts" {
			value = placeholder.JSON(cells[i])
		}
		line = append(append(append(append(line, placeholder.JSON(name)...), ':'), value...), ',')
	}
	_, err := out.Write(append(line[:len(line)-1], "}\n"...))
	return err
}
