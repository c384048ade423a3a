package views

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/errcode"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A page of results ends when it reaches either of these limits.
const (
	maxResultsPerPage  = 1000
	maxResultPageBytes = 2 << 20
)

// pathOfSingleJob names the job of a run that was submitted as a single job.
const pathOfSingleJob = "/"

// Results sends the result of the job at a path. If the path names a batch, it sends the results of
// the batch's direct members that had ended when the call began, in the order of their numbers. It skips the numbers up to after.
// The empty path names the workflow, or a lone job. The path "/" names the job of a run that was
// submitted as a single job, whatever was added since.
//
// Jobs that have not ended are left out, and so are jobs that an earlier life of another job has
// added. send gets at most 1,000 results at a time. If it returns an error, Results stops.
func (v *Views) Results(ctx context.Context, id uid.Workflow, from dag.ID, path string, after dag.ID, send func([]*heddlev1.Result) error) (isBatch bool, err error) {
	node, isBatch := dag.Root, true
	if path != pathOfSingleJob {
		node, isBatch, err = v.Resolve(ctx, id, from, path)
		if err != nil {
			return false, err
		}
	}
	if node == dag.Root {
		node, isBatch, err = v.nodeOfRun(ctx, id, path == pathOfSingleJob)
		if err != nil {
			return false, err
		}
	}
	if !isBatch {
		rows, err := v.mainDB.OneResult(ctx, db.OneResultParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return false, fmt.Errorf("result of job %d of workflow %s: %w", node, id, err)
		}
		page := make([]db.ResultsRow, len(rows))
		for i, r := range rows {
			page[i] = db.ResultsRow(r)
		}
		return false, v.sendResults(ctx, id, page, send)
	}
	return true, v.sendBatchResults(ctx, id, node, int32(after), send)
}

// sendBatchResults sends the results of the jobs directly in a batch or flow that have ended by now.
func (v *Views) sendBatchResults(ctx context.Context, id uid.Workflow, node dag.ID, after int32, send func([]*heddlev1.Result) error) error {
	asOf, err := v.clock.Read(ctx)
	if err != nil {
		return err
	}
	hi := int32(maxNode)
	after = max(after, int32(node))
	if node != dag.Root {
		batches, err := v.mainDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return fmt.Errorf("batch %d of workflow %s: %w", node, id, err)
		}
		if len(batches) > 0 {
			after = max(after, batches[0].Lo-1)
			hi = batches[0].Hi
		}
	}
	replaced, err := v.mainDB.Additions(ctx, db.AdditionsParams{ID: id, OnlyReplaced: true})
	if err != nil {
		return fmt.Errorf("results of batch %d of workflow %s: %w", node, id, err)
	}
	isReplaced := func(r db.ResultsRow) bool {
		a, found := db.AdditionOf(replaced, r.Node)
		return found && int32(node) < a.FirstNode // if the batch itself was added with them, its members count
	}
	for {
		rows, err := v.mainDB.Results(ctx, db.ResultsParams{
			WorkflowID: id,
			Batch:      int32(node),
			After:      after,
			Hi:         hi,
			AsOf:       tables.TimeParam(asOf),
			MaxRows:    maxResultsPerPage,
		})
		if err != nil {
			return fmt.Errorf("results of batch %d of workflow %s: %w", node, id, err)
		}
		if err := v.sendResults(ctx, id, slices.DeleteFunc(slices.Clone(rows), isReplaced), send); err != nil {
			return err
		}
		if len(rows) < maxResultsPerPage {
			return nil
		}
		after = rows[len(rows)-1].Node
	}
}

// nodeOfRun returns the node that the id of a run stands for: the root of a workflow, or a lone job.
// If asSubmitted is set, a lone job that has become a graph still stands for that job.
func (v *Views) nodeOfRun(ctx context.Context, id uid.Workflow, asSubmitted bool) (node dag.ID, isBatch bool, err error) {
	w, err := v.mainDB.GetWorkflow(ctx, id)
	switch {
	case err == nil && asSubmitted:
		isJob, err := v.hasResultOfJob(ctx, &w)
		if isJob {
			return 1, false, nil
		}
		return dag.Root, true, err
	case err == nil:
		return dag.Root, true, nil
	case !errors.Is(err, pgx.ErrNoRows):
		return 0, false, fmt.Errorf("workflow %s: %w", id, err)
	}
	jobs, err := v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return 0, false, fmt.Errorf("job of workflow %s: %w", id, err)
	}
	if len(jobs) == 0 {
		return 0, false, notFoundWorkflow(id)
	}
	return 1, false, nil
}

// wasLone reports whether a workflow was submitted as a single job. Only a workflow that was submitted as a graph has a digest.
func wasLone(w *db.Workflow) bool { return w.Digest == nil }

// sendResults sends rows in pages of a bounded size. It adds the arguments and results that are stored in the table payloads.
func (v *Views) sendResults(ctx context.Context, id uid.Workflow, rows []db.ResultsRow, send func([]*heddlev1.Result) error) error {
	for len(rows) > 0 {
		n := 0
		size := 0
		var inPayloads []int32
		for n < len(rows) && size < maxResultPageBytes {
			size += len(rows[n].Args) + len(rows[n].Result) + len(rows[n].Error)
			if rows[n].Flags&(tables.FlagArgsInPayloads|tables.FlagResultInPayloads) != 0 {
				size += maxResultPageBytes / 16 // an estimate, since the size is known only after the read
				inPayloads = append(inPayloads, rows[n].Node)
			}
			n++
		}
		page := make([]*heddlev1.Result, n)
		indexByNode := make(map[int32]int, len(inPayloads))
		for i := range n {
			r := &rows[i]
			page[i] = &heddlev1.Result{
				Node:       r.Node,
				Name:       r.Name,
				Outcome:    heddlev1.Outcome(r.Outcome),
				Result:     r.Result,
				Error:      r.Error,
				ErrorCodes: errcode.Set(r.ErrorCodes).List(),
				Args:       r.Args,
			}
			indexByNode[r.Node] = i
		}
		if len(inPayloads) > 0 {
			payloads, err := v.mainDB.ResultPayloads(ctx, db.ResultPayloadsParams{WorkflowID: id, Nodes: inPayloads})
			if err != nil {
				return fmt.Errorf("payloads of workflow %s: %w", id, err)
			}
			for _, p := range payloads {
				i := indexByNode[p.Node]
				switch {
				case p.Slot == tables.SlotArgs && rows[i].Flags&tables.FlagArgsInPayloads != 0:
					page[i].Args = p.Body
				case p.Slot == tables.SlotResult && rows[i].Flags&tables.FlagResultInPayloads != 0:
					page[i].Result = p.Body
				}
			}
		}
		if err := send(page); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}
