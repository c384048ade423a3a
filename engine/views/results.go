package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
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

// Resolve finds the node that a path names. The first name is looked up in the batch around from,
// then in the batch around that, and so on up to the root. The rest of the path leads inwards.
// If from is 0, the path starts at the root. An empty path names the root. If there is no such
// node, the error is model.ErrNotFound.
func (v *Views) Resolve(ctx context.Context, id uid.Workflow, from dag.ID, path string) (node dag.ID, isBatch bool, err error) {
	if path == "" {
		return dag.Root, true, nil
	}
	if err := tables.CheckText("path", path, len(path)); err != nil {
		return 0, false, err
	}
	names := strings.Split(path, "/")
	scopes, err := v.nameScopes(ctx, id, from)
	if err != nil {
		return 0, false, err
	}
	for _, scope := range scopes {
		node, isBatch, found, err := v.findMember(ctx, id, scope, names[0])
		if err != nil {
			return 0, false, err
		}
		if !found {
			continue
		}
		for _, name := range names[1:] {
			node, isBatch, found, err = v.findMember(ctx, id, node, name)
			if err != nil {
				return 0, false, err
			}
			if !found {
				return 0, false, v.pathNotFound(ctx, id, path)
			}
		}
		return node, isBatch, nil
	}
	return 0, false, v.pathNotFound(ctx, id, path)
}

// nameScopes returns the batches and flows around a node, from the innermost to the root. If the node is a flow, it comes first.
func (v *Views) nameScopes(ctx context.Context, id uid.Workflow, from dag.ID) (scopes []dag.ID, err error) {
	if from != dag.Root {
		nodes, err := v.mainDB.Surroundings(ctx, db.SurroundingsParams{ID: id, Node: int32(from)})
		if err != nil {
			return nil, fmt.Errorf("batches around node %d of workflow %s: %w", from, id, err)
		}
		if len(nodes) == 0 {
			return nil, notFoundJob(uid.Job{Workflow: id, Node: int32(from)})
		}
		for _, n := range nodes {
			if dag.ID(n.Node) != from || n.Flags&tables.FlagFlow != 0 {
				scopes = append(scopes, dag.ID(n.Node))
			}
		}
	}
	return append(scopes, dag.Root), nil
}

// findMember finds a direct member of a batch by its name.
func (v *Views) findMember(ctx context.Context, id uid.Workflow, batch dag.ID, name string) (node dag.ID, isBatch, found bool, err error) {
	batches, err := v.mainDB.FindBatch(ctx, db.FindBatchParams{WorkflowID: id, Parent: int32(batch), Name: name})
	if err != nil {
		return 0, false, false, fmt.Errorf("find %q in workflow %s: %w", name, id, err)
	}
	if len(batches) > 0 {
		return dag.ID(batches[0]), true, true, nil
	}
	jobs, err := v.mainDB.FindJob(ctx, db.FindJobParams{WorkflowID: id, Batch: int32(batch), Name: name})
	if err != nil {
		return 0, false, false, fmt.Errorf("find %q in workflow %s: %w", name, id, err)
	}
	if len(jobs) > 0 {
		return dag.ID(jobs[0]), false, true, nil
	}
	if batch != dag.Root {
		return 0, false, false, nil
	}
	// A flow that was submitted alone has no name, so the paths of its calls begin at the root.
	w, err := v.mainDB.GetWorkflow(ctx, id)
	if err == nil && w.Flags&tables.FlagFlow != 0 {
		return v.findMember(ctx, id, 1, name)
	}
	if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	return 0, false, false, err
}

// Results sends the result of the job at a path. If the path names a batch, it sends the results of
// the batch's direct members that had ended when the call began, in the order of their numbers.
// The empty path names the workflow, or a lone job. The path "/" names the job of a run that was
// submitted as a single job, whatever was added since.
//
// Jobs that have not ended are left out, and so are jobs that an earlier life of another job has
// added. send gets at most 1,000 results at a time. If it returns an error, Results stops.
func (v *Views) Results(ctx context.Context, id uid.Workflow, from dag.ID, path string, send func([]*heddlev1.Result) error) (isBatch bool, err error) {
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
	return true, v.sendBatchResults(ctx, id, node, send)
}

// sendBatchResults sends the results of the jobs directly in a batch or flow that have ended by now.
func (v *Views) sendBatchResults(ctx context.Context, id uid.Workflow, node dag.ID, send func([]*heddlev1.Result) error) error {
	asOf, err := v.clock.Read(ctx)
	if err != nil {
		return err
	}
	hi := int32(maxNode)
	after := int32(node)
	if node != dag.Root {
		batches, err := v.mainDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return fmt.Errorf("batch %d of workflow %s: %w", node, id, err)
		}
		if len(batches) > 0 {
			after = batches[0].Lo - 1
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
	case err == nil && asSubmitted && wasLone(&w):
		return 1, false, nil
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
		inPayloads := []int32(nil)
		for n < len(rows) && size < maxResultPageBytes {
			size += len(rows[n].Args) + len(rows[n].Result) + len(rows[n].Error)
			if rows[n].Flags&(tables.FlagArgsInPayloads|tables.FlagResultInPayloads) != 0 {
				size += maxResultPageBytes / 16 // an estimate, since the size is known only after the read
				inPayloads = append(inPayloads, rows[n].Node)
			}
			n++
		}
		page := make([]*heddlev1.Result, n)
		at := make(map[int32]int, len(inPayloads))
		for i := range n {
			r := &rows[i]
			page[i] = &heddlev1.Result{
				Node:    r.Node,
				Name:    r.Name,
				Outcome: heddlev1.Outcome(r.Outcome),
				Result:  r.Result,
				Error:   r.Error,
				Args:    r.Args,
			}
			at[r.Node] = i
		}
		if len(inPayloads) > 0 {
			payloads, err := v.mainDB.ResultPayloads(ctx, db.ResultPayloadsParams{WorkflowID: id, Nodes: inPayloads})
			if err != nil {
				return fmt.Errorf("payloads of workflow %s: %w", id, err)
			}
			for _, p := range payloads {
				i := at[p.Node]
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

// Ended returns the outcomes of those workflows and lone jobs among ids that have ended.
func (v *Views) Ended(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]dag.Outcome, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	rows, err := v.mainDB.EndedWorkflows(ctx, db.EndedWorkflowsParams{
		Ids:   ids,
		First: slices.MinFunc(ids, uid.Compare),
		Last:  slices.MaxFunc(ids, uid.Compare),
	})
	if err != nil {
		return nil, fmt.Errorf("ended workflows: %w", err)
	}
	outcomes := make(map[uid.Workflow]dag.Outcome, len(rows))
	for _, r := range rows {
		outcomes[r.ID] = dag.Outcome(r.Outcome)
	}
	return outcomes, nil
}

// NodeState returns the state of a node and, for a job that has ended, its result and error. Node 0
// is the workflow, or a lone job. If a lone job has become a graph, the state is that of the graph,
// but the result is still that of the job.
func (v *Views) NodeState(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.WaitResponse, error) {
	if node == dag.Root {
		if out, err := v.workflowState(ctx, id); !errors.Is(err, pgx.ErrNoRows) {
			return out, err
		}
	}
	job := uid.Job{Workflow: id, Node: max(int32(node), 1)}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	rows, err := v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: job.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", job, err)
	}
	if len(rows) == 0 && node == dag.Root {
		return nil, notFoundWorkflow(id)
	}
	if len(rows) == 0 {
		batches, err := v.mainDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return nil, fmt.Errorf("batch %s: %w", job, err)
		}
		if len(batches) == 0 {
			return nil, notFoundJob(job)
		}
		return stateOfBatch(batches[0].State, batches[0].Outcome), nil
	}
	r := &rows[0]
	if node == dag.Root && r.Batch >= 0 { // it has become a graph since the first read
		out, err := v.workflowState(ctx, id)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil, notFoundWorkflow(id)
		}
		return out, err
	}
	out := &heddlev1.WaitResponse{
		State:   jobState(r, now),
		Error:   r.Error,
		Ended:   r.State == tables.StateEnded,
		Refused: r.Flags&tables.FlagRefused != 0,
	}
	if out.Ended {
		_, out.Result, err = v.readArgsAndResult(ctx, job, r.Flags)
		if err != nil {
			return nil, fmt.Errorf("result of job %s: %w", job, err)
		}
	}
	return out, nil
}

func stateOfBatch(state, outcome int16) *heddlev1.WaitResponse {
	return &heddlev1.WaitResponse{State: tables.BatchState(state, outcome), Ended: state == tables.StateEnded}
}

// workflowState is NodeState for the root of a graph. If there is no such graph, the error is pgx.ErrNoRows.
func (v *Views) workflowState(ctx context.Context, id uid.Workflow) (*heddlev1.WaitResponse, error) {
	w, err := v.mainDB.GetWorkflow(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	out := stateOfBatch(w.State, w.Outcome)
	if !out.Ended || !wasLone(&w) {
		return out, nil
	}
	job, err := v.NodeState(ctx, id, 1)
	switch {
	case err != nil:
		return nil, err
	case !job.Ended: // the job was retried after the first read
		return stateOfBatch(tables.StateReleased, 0), nil
	case job.State == heddlev1.State_STATE_SUCCEEDED && out.State != job.State:
		job.Error = "the job itself succeeded, but the nodes that were added to it did not"
	}
	out.Result = job.Result
	out.Error = job.Error
	return out, nil
}

// pathNotFound returns the model.ErrNotFound for a path that names no node. If the workflow has no nodes
// because its submission was refused, the error says why.
func (v *Views) pathNotFound(ctx context.Context, id uid.Workflow, path string) error {
	rows, err := v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return fmt.Errorf("node %q of workflow %s: %w", path, id, err)
	}
	if len(rows) > 0 && rows[0].Flags&tables.FlagRefused != 0 {
		return refusedError{tables.Invalid("node %q of workflow %s: %s", path, id, rows[0].Error)}
	}
	return fmt.Errorf("node %q of workflow %s: %w", path, id, model.ErrNotFound)
}

// refusedError is a model.ErrNotFound whose text says why a submission was refused.
type refusedError struct{ why error }

func (e refusedError) Error() string   { return e.why.Error() }
func (e refusedError) Unwrap() []error { return []error{model.ErrNotFound, e.why} }
