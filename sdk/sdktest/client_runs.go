package sdktest

// This file has the requests about runs that both Engine.Client and "heddle sim" serve.

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

// findRun returns the run with an id, or the live run of its chain. It refuses a queued run.
func (e *Engine) findRun(id string) (*Run, error) {
	if err := e.refuseIfQueued(id); err != nil {
		return nil, err
	}
	if r := e.targetByID(id); r != nil {
		return r, nil
	}
	if e.server == nil {
		return nil, fmt.Errorf("%w: workflow %s; if it was submitted in a transaction, call ImportSQL or ImportPgx first", heddle.ErrNotFound, id)
	}
	return nil, fmt.Errorf("%w: workflow %s; if it was submitted in a transaction, heddle sim cannot see it, because the simulator does not read your database", heddle.ErrNotFound, id)
}

// pathRequest names a node by its path.
type pathRequest interface {
	GetWorkflowId() string
	GetPath() string
}

// findNode returns the node that a request names. It returns the run even if that has no such node.
func (e *Engine) findNode(req pathRequest) (*Run, dag.ID, error) {
	if numbered, ok := req.(interface{ GetNode() int32 }); ok && numbered.GetNode() != 0 {
		return nil, 0, notSimulated("commands that name a node by its number")
	}
	r, err := e.findRun(req.GetWorkflowId())
	if err != nil {
		return nil, 0, err
	}
	id, err := r.resolve(dag.Root, req.GetPath())
	if err != nil {
		return r, 0, fmt.Errorf("%w%s", err, r.callsNear(req.GetPath()))
	}
	return r, id, nil
}

// findNodeOrQueuedRun is like findNode, but also accepts a queued run if the request is about all of it.
func (e *Engine) findNodeOrQueuedRun(req pathRequest) (*Run, dag.ID, error) {
	if r := e.targetByID(req.GetWorkflowId()); r != nil && r.isQueued() && strings.Trim(req.GetPath(), "/") == "" {
		return r, dag.Root, nil
	}
	return e.findNode(req)
}

// serveCancel is like Run.Cancel, but returns its errors instead of failing the test.
func (e *Engine) serveCancel(req *heddlev1.CancelRequest) (*heddlev1.CancelResponse, error) {
	r, id, err := e.findNodeOrQueuedRun(req)
	if err != nil {
		return nil, err
	}
	return &heddlev1.CancelResponse{}, r.command(dag.Event{Kind: dag.Cancel, Node: id, Force: req.GetForce()})
}

// findRunWithPath is findNode for a path that may also lead to a step, or to a job of a Map.
func (e *Engine) findRunWithPath(req pathRequest) (*Run, error) {
	r, _, err := e.findNode(req)
	if r == nil {
		return nil, err
	}
	if _, isMember := r.numberedMember(req.GetPath()); isMember || r.nodeless(req.GetPath()) != nil {
		return r, nil
	}
	return r, err
}

func (e *Engine) serveRetry(req *heddlev1.RetryRequest) (*heddlev1.RetryResponse, error) {
	if req.GetFromCall() != "" || len(req.GetExcept()) > 0 {
		return nil, notSimulated("a retry with from_call or except")
	}
	if req.GetRecommended() || req.GetSkipInDoubt() || req.GetSkipResolved() || len(req.GetOtherNodes()) > 0 {
		return nil, notSimulated("a retry with recommended, skip_in_doubt, skip_resolved or other_nodes")
	}
	r, err := e.findRunWithPath(req)
	if err != nil {
		return nil, err
	}
	before := slices.Clone(r.sim.Nodes())
	opts := heddle.RetryOptions{
		Path: req.GetPath(), Downstream: req.GetDownstream(), Fresh: req.GetFresh(), IncludeOmitted: req.GetIncludeOmitted(), Despite: req.GetDespite(),
	}
	if err := r.retry(opts, req.GetLease()); err != nil {
		return nil, err
	}
	return &heddlev1.RetryResponse{Jobs: r.countRevived(before)}, nil
}

func (e *Engine) serveDismiss(req *heddlev1.DismissRequest) (*heddlev1.DismissResponse, error) {
	r, err := e.findRunWithPath(req)
	if err != nil {
		return nil, err
	}
	path := strings.Trim(req.GetPath()+"/"+req.GetStep(), "/")
	if req.GetSkip() {
		return &heddlev1.DismissResponse{}, r.skip(path, despite{req.GetDespite(), req.GetLease()})
	}
	return &heddlev1.DismissResponse{}, r.dismiss(path, req.GetResult(), despite{req.GetDespite(), req.GetLease()})
}

func (e *Engine) serveGet(req *heddlev1.GetRequest) (*heddlev1.GetResponse, error) {
	r, err := e.findRun(req.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	root := r.sim.Node(dag.Root)
	w := &heddlev1.Workflow{
		Id: r.ID(), Name: r.name, Tags: r.tags, Unique: r.unique.GetUnique(), State: r.stateOf(root), CreatedAt: timestamppb.New(r.created),
		Nodes: int32(len(r.jobs) - 1), Open: root.Open, Flow: r.isSingle(1), Members: r.countsOf(r.sim.Members(dag.Root)),
	}
	if r.lone {
		w.Tags = r.jobs[1].spec.GetOptions().GetTags()
	}
	if r.over() {
		w.FinishedAt = timestamppb.New(r.jobs[dag.Root].endedAt)
	}
	if r.isSingle(1) {
		f := r.jobs[1].flow
		w.Name = strings.TrimPrefix(r.jobs[1].spec.GetKind(), flow.Prefix)
		w.Mark = f.mark.Mark
		if f.stuck != "" {
			w.Stuck = &heddlev1.Stuck{Error: f.stuck, Declined: r.jobs[1].declined, ErrorCodes: f.stuckCodes.List(), ErrorCodesComplete: true}
		}
	}
	if (r.alone() || r.isSingle(1)) && r.over() {
		w.State = r.stateOf(r.sim.Node(1))
	}
	if w.State == heddlev1.State_STATE_FAILED {
		w.Error = r.jobs[r.nodeWithAnswer(dag.Failed)].err
	}
	r.describeNodes(w)
	return &heddlev1.GetResponse{Workflow: w}, nil
}

// describeNodes adds the batches and the counts of the jobs. A flow counts as one job, whatever it has called.
func (r *Run) describeNodes(w *heddlev1.Workflow) {
	var jobs []dag.ID
	for _, n := range r.sim.Nodes()[1:] {
		if n.IsBatch {
			w.Batches = append(w.Batches, &heddlev1.Batch{
				Node: int32(n.ID), Parent: int32(n.Batch), Name: r.jobs[n.ID].name, Path: r.path(n.ID), State: r.stateOf(n), Open: n.Open,
				Members: r.countsOf(r.sim.Members(n.ID)), FailedFast: n.FailedFast,
			})
		} else if r.parentFlow(n.ID) == dag.Root {
			jobs = append(jobs, n.ID)
		}
	}
	w.Jobs = r.countsOf(jobs)
}

var endStates = map[dag.Outcome]heddlev1.State{
	dag.Succeeded: heddlev1.State_STATE_SUCCEEDED, dag.Failed: heddlev1.State_STATE_FAILED,
	dag.Cancelled: heddlev1.State_STATE_CANCELLED, dag.Skipped: heddlev1.State_STATE_SKIPPED,
}

// stateOf returns the state of a node as people see it.
func (r *Run) stateOf(n dag.Node) heddlev1.State {
	switch j := r.jobs[n.ID]; {
	case n.State == dag.Ended:
		return endStates[n.Outcome]
	case n.State == dag.Blocked:
		return heddlev1.State_STATE_BLOCKED
	case n.IsBatch || n.Running:
		return heddlev1.State_STATE_RUNNING
	case j.again && !n.Parked:
		return heddlev1.State_STATE_RETRYABLE
	case n.Parked || j.full == "" && j.due.After(r.e.now):
		return heddlev1.State_STATE_SCHEDULED
	}
	return heddlev1.State_STATE_AVAILABLE
}

func (r *Run) countsOf(nodes []dag.ID) *heddlev1.Counts {
	in := map[heddlev1.State]int64{}
	for _, id := range nodes {
		in[r.stateOf(r.sim.Node(id))]++
	}
	return &heddlev1.Counts{
		Total: int64(len(nodes)), Blocked: in[heddlev1.State_STATE_BLOCKED], Scheduled: in[heddlev1.State_STATE_SCHEDULED],
		Available: in[heddlev1.State_STATE_AVAILABLE], Running: in[heddlev1.State_STATE_RUNNING], Retryable: in[heddlev1.State_STATE_RETRYABLE],
		Succeeded: in[heddlev1.State_STATE_SUCCEEDED], Failed: in[heddlev1.State_STATE_FAILED],
		Cancelled: in[heddlev1.State_STATE_CANCELLED], Skipped: in[heddlev1.State_STATE_SKIPPED],
	}
}
