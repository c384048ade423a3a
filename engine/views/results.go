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

// A page of results ends at either bound.
const (
	resultsPage  = 1000
	resultsBytes = 2 << 20
)

const pathOfSingleJob = "/"

// Resolve finds the node that a path names. The first name is looked up in the
// batch around from, then in the batch around that, up to the root; the rest
// of the path leads inwards. From the root itself (0) a path starts there. An
// empty path is the root. model.ErrNotFound names the path.
func (v *Views) Resolve(ctx context.Context, id uid.Workflow, from dag.ID, path string) (node dag.ID, isBatch bool, err error) {
	if path == "" {
		return dag.Root, true, nil
	}
	if err := tables.CheckText("path", path, len(path)); err != nil {
		return 0, false, err
	}
	names := strings.Split(path, "/")
	scopes, err := v.scopes(ctx, id, from)
	if err != nil {
		return 0, false, err
	}
	for _, scope := range scopes {
		node, isBatch, found, err := v.member(ctx, id, scope, names[0])
		if err != nil {
			return 0, false, err
		}
		if !found {
			continue
		}
		for _, name := range names[1:] {
			node, isBatch, found, err = v.member(ctx, id, node, name)
			if err != nil {
				return 0, false, err
			}
			if !found {
				return 0, false, v.noPath(ctx, id, path)
			}
		}
		return node, isBatch, nil
	}
	return 0, false, v.noPath(ctx, id, path)
}

// scopes lists the batches around a node, the innermost first.
func (v *Views) scopes(ctx context.Context, id uid.Workflow, from dag.ID) (scopes []dag.ID, err error) {
	if from != dag.Root {
		nodes, err := v.db.Surroundings(ctx, db.SurroundingsParams{ID: id, Node: int32(from)})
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

// member finds a direct member of a batch by its name.
func (v *Views) member(ctx context.Context, id uid.Workflow, batch dag.ID, name string) (node dag.ID, isBatch, found bool, err error) {
	batches, err := v.db.FindBatch(ctx, db.FindBatchParams{WorkflowID: id, Parent: int32(batch), Name: name})
	if err != nil {
		return 0, false, false, fmt.Errorf("find %q in workflow %s: %w", name, id, err)
	}
	if len(batches) > 0 {
		return dag.ID(batches[0]), true, true, nil
	}
	jobs, err := v.db.FindJob(ctx, db.FindJobParams{WorkflowID: id, Batch: int32(batch), Name: name})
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
	w, err := v.db.GetWorkflow(ctx, id)
	if err == nil && w.Flags&tables.FlagFlow != 0 {
		return v.member(ctx, id, 1, name)
	} else if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	return 0, false, false, err
}

// Results sends the results of the job at a path, or of the ended jobs
// directly in the batch at a path, in node order, as of its start. The empty
// path is the workflow, or the job of a lone one. send gets at most 1,000 at a
// time; its error ends the reading. A job that has not ended gives nothing. Jobs
// that an earlier life of another job has added are left out. The path "/" is the
// job of a run that was submitted as a single job, whatever was added since.
func (v *Views) Results(ctx context.Context, id uid.Workflow, from dag.ID, path string, send func([]*heddlev1.Result) error) (isBatch bool, err error) {
	node, isBatch := dag.Root, true
	if path != pathOfSingleJob {
		node, isBatch, err = v.Resolve(ctx, id, from, path)
		if err != nil {
			return false, err
		}
	}
	if node == dag.Root {
		node, isBatch, err = v.whole(ctx, id, path == pathOfSingleJob)
		if err != nil {
			return false, err
		}
	}
	if !isBatch {
		rows, err := v.db.OneResult(ctx, db.OneResultParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return false, fmt.Errorf("result of job %d of workflow %s: %w", node, id, err)
		}
		page := make([]db.ResultsRow, len(rows))
		for i, r := range rows {
			page[i] = db.ResultsRow(r)
		}
		return false, v.sendResults(ctx, id, page, send)
	}
	asOf, err := v.clock.Read(ctx)
	if err != nil {
		return true, err
	}
	hi := int32(1<<31 - 1)
	after := int32(node)
	if node != dag.Root {
		batches, err := v.db.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: int32(node)})
		if err != nil {
			return true, fmt.Errorf("batch %d of workflow %s: %w", node, id, err)
		}
		if len(batches) > 0 {
			after, hi = batches[0].Lo-1, batches[0].Hi
		}
	}
	replaced, err := v.db.Additions(ctx, db.AdditionsParams{ID: id, OnlyReplaced: true})
	if err != nil {
		return true, fmt.Errorf("results of batch %d of workflow %s: %w", node, id, err)
	}
	isReplaced := func(r db.ResultsRow) bool {
		a, found := db.AdditionOf(replaced, r.Node)
		return found && int32(node) < a.FirstNode // else the batch itself was added
	}
	for {
		rows, err := v.db.Results(ctx, db.ResultsParams{
			WorkflowID: id, Batch: int32(node), After: after, Hi: hi, AsOf: tables.TimeParam(asOf), MaxRows: resultsPage,
		})
		if err != nil {
			return true, fmt.Errorf("results of batch %d of workflow %s: %w", node, id, err)
		}
		if err := v.sendResults(ctx, id, slices.DeleteFunc(slices.Clone(rows), isReplaced), send); err != nil {
			return true, err
		}
		if len(rows) < resultsPage {
			return true, nil
		}
		after = rows[len(rows)-1].Node
	}
}

// whole is what an id stands for by itself: the root of a workflow, or a lone
// job. With submitted, a lone job that has become a graph still stands for itself.
func (v *Views) whole(ctx context.Context, id uid.Workflow, submitted bool) (node dag.ID, isBatch bool, err error) {
	if w, err := v.db.GetWorkflow(ctx, id); err == nil {
		if submitted && wasLone(&w) {
			return 1, false, nil
		}
		return dag.Root, true, nil
	} else if !errors.Is(err, pgx.ErrNoRows) {
		return 0, false, fmt.Errorf("workflow %s: %w", id, err)
	}
	jobs, err := v.db.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return 0, false, fmt.Errorf("job of workflow %s: %w", id, err)
	}
	if len(jobs) == 0 {
		return 0, false, notFoundWorkflow(id)
	}
	return 1, false, nil
}

// wasLone reports whether a workflow was submitted as a single job: only graphs have a digest.
func wasLone(w *db.Workflow) bool { return w.Digest == nil }

// sendResults adds what lies in payloads and sends the rows in pages of
// bounded size.
func (v *Views) sendResults(ctx context.Context, id uid.Workflow, rows []db.ResultsRow, send func([]*heddlev1.Result) error) error {
	for len(rows) > 0 {
		n, size, outside := 0, 0, []int32(nil)
		for n < len(rows) && size < resultsBytes {
			size += len(rows[n].Args) + len(rows[n].Result) + len(rows[n].Error)
			if rows[n].Flags&(tables.FlagArgsInPayloads|tables.FlagResultInPayloads) != 0 {
				size += resultsBytes / 16 // what they hold is known only when read
				outside = append(outside, rows[n].Node)
			}
			n++
		}
		page := make([]*heddlev1.Result, n)
		at := make(map[int32]int, len(outside))
		for i := range n {
			r := &rows[i]
			page[i] = &heddlev1.Result{
				Node: r.Node, Name: r.Name, Outcome: heddlev1.Outcome(r.Outcome), Result: r.Result, Error: r.Error, Args: r.Args,
			}
			at[r.Node] = i
		}
		if len(outside) > 0 {
			payloads, err := v.db.ResultPayloads(ctx, db.ResultPayloadsParams{WorkflowID: id, Nodes: outside})
			if err != nil {
				return fmt.Errorf("payloads of workflow %s: %w", id, err)
			}
			for _, p := range payloads {
				switch i := at[p.Node]; {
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

// Ended tells which of these workflows and lone jobs have ended, and how.
func (v *Views) Ended(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]dag.Outcome, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	rows, err := v.db.EndedWorkflows(ctx, db.EndedWorkflowsParams{
		Ids: ids, First: slices.MinFunc(ids, uid.Compare), Last: slices.MaxFunc(ids, uid.Compare),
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

// NodeState gives the state of a node, and the result and error of a job that
// has ended. Node 0 is the workflow; that of a lone job is its job. Once that has
// become a graph, the state is that of the graph, and the result still the job's.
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
	rows, err := v.db.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: job.Node})
	if err != nil {
		return nil, fmt.Errorf("job %s: %w", job, err)
	}
	if len(rows) == 0 && node == dag.Root {
		return nil, notFoundWorkflow(id)
	}
	if len(rows) == 0 {
		batches, err := v.db.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: int32(node)})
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
	out := &heddlev1.WaitResponse{State: jobState(r, now), Error: r.Error, Ended: r.State == tables.StateEnded, Refused: r.Flags&tables.FlagRefused != 0}
	if out.Ended {
		_, out.Result, err = v.bodies(ctx, job, r.Flags)
		if err != nil {
			return nil, fmt.Errorf("result of job %s: %w", job, err)
		}
	}
	return out, nil
}

func stateOfBatch(state, outcome int16) *heddlev1.WaitResponse {
	return &heddlev1.WaitResponse{State: tables.BatchState(state, outcome), Ended: state == tables.StateEnded}
}

// workflowState is NodeState for the root of a graph; pgx.ErrNoRows: there is none.
func (v *Views) workflowState(ctx context.Context, id uid.Workflow) (*heddlev1.WaitResponse, error) {
	w, err := v.db.GetWorkflow(ctx, id)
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
	case !job.Ended: // retried since
		return stateOfBatch(tables.StateReleased, 0), nil
	case job.State == heddlev1.State_STATE_SUCCEEDED && out.State != job.State:
		job.Error = "the job itself succeeded, but the nodes that were added to it did not"
	}
	out.Result, out.Error = job.Result, job.Error
	return out, nil
}

// noPath says that a workflow has no such node, or why it has none at all. Both
// are model.ErrNotFound.
func (v *Views) noPath(ctx context.Context, id uid.Workflow, path string) error {
	rows, err := v.db.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return fmt.Errorf("node %q of workflow %s: %w", path, id, err)
	}
	if len(rows) > 0 && rows[0].Flags&tables.FlagRefused != 0 {
		return neverThere{tables.Invalid("node %q of workflow %s: %s", path, id, rows[0].Error)}
	}
	return fmt.Errorf("node %q of workflow %s: %w", path, id, model.ErrNotFound)
}

// neverThere is a model.ErrNotFound whose text is the reason.
type neverThere struct{ why error }

func (e neverThere) Error() string   { return e.why.Error() }
func (e neverThere) Unwrap() []error { return []error{model.ErrNotFound, e.why} }
