package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxPathSteps bounds the steps of a critical path.
const maxPathSteps = 1000

// CriticalPath returns the chain of nodes that determined how long a workflow took. It starts at
// the node that ended last, or at the open job that became due last, and goes back from each node
// to what that node waited for. In the response, a batch whose completion mattered comes after its members,
// and any other batch before them.
func (v *Views) CriticalPath(ctx context.Context, id uid.Workflow, req *heddlev1.CriticalPathRequest) (*heddlev1.CriticalPathResponse, error) {
	w, err := v.loadShownCards(ctx, id, req)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	run, err := v.readWorkflow(ctx, id)
	if err != nil {
		return nil, err
	}
	resp, err := v.readCriticalPath(ctx, w, run)
	if err != nil {
		return nil, fmt.Errorf("compute the critical path of workflow %s: %w", id, err)
	}
	return resp, nil
}

func (v *Views) readCriticalPath(ctx context.Context, w *shownWorkflow, run *heddlev1.Workflow) (*heddlev1.CriticalPathResponse, error) {
	finder, err := v.newCauseFinder(ctx, w.id, run, w.now)
	if err != nil {
		return nil, err
	}
	walk := pathWalk{causeFinder: finder, workflow: w}
	if err := walk.walkBack(ctx); err != nil {
		return nil, err
	}
	slices.Reverse(walk.path)
	summaries, err := v.readNodeSummaries(ctx, w.id, nodesOf(walk.path), w.now)
	if err != nil {
		return nil, err
	}
	resp := &heddlev1.CriticalPathResponse{More: walk.more}
	paths := batchPathFields{}
	for _, at := range walk.path {
		summary := summaries[at.node]
		step := &heddlev1.PathStep{
			Node:       at.node,
			Group:      w.cardSet.cardOf(at.node),
			Name:       summary.Name,
			Kind:       summary.kind,
			IsBatch:    summary.IsBatch,
			State:      summary.state,
			ReleasedAt: tables.ProtoTimeOfColumn(summary.StartedAt),
			StartedAt:  tables.ProtoTimeOfColumn(summary.StartedAt),
			FinishedAt: tables.ProtoTimeOfColumn(summary.FinishedAt),
		}
		if !summary.IsBatch {
			step.ReleasedAt = tables.ProtoTime(laterOf(at.releasedAt, run.GetCreatedAt().AsTime()))
		}
		paths.add(w.id, summary.Batch, &step.BatchPath)
		resp.Steps = append(resp.Steps, step)
	}
	return resp, errors.Join(walk.showTimes(ctx, resp.GetSteps()), paths.fill(ctx, v.readDB))
}

// pathWalk is the state of a walk backwards along the critical path.
type pathWalk struct {
	*causeFinder
	workflow *shownWorkflow
	path     []pathNode // the last step first
	more     bool       // the walk has stopped before the start of the run
}

// pathNode is a node on the path, with the event in it that the next one waited for.
type pathNode struct {
	nodeEvent
	releasedAt time.Time // the time of its own cause
}

func nodesOf(path []pathNode) []int32 {
	nodes := make([]int32, len(path))
	for i := range path {
		nodes[i] = path[i].node
	}
	return nodes
}

// walkBack walks from the end of the path to the start of the run.
func (p *pathWalk) walkBack(ctx context.Context) (err error) {
	p.additions, err = p.q.Additions(ctx, db.AdditionsParams{ID: p.id})
	if err != nil {
		return err
	}
	last, err := p.lastEvent(ctx)
	if err != nil {
		return err
	}
	if err := p.walkFrom(ctx, last); err != nil {
		return err
	}
	return p.crossRepairs(ctx)
}

// walkFrom adds the node of an event, and everything that it waited for, to the path.
func (p *pathWalk) walkFrom(ctx context.Context, event nodeEvent) error {
	metAt := map[int32]time.Time{}
	for _, step := range p.path {
		metAt[step.node] = step.at
	}
	isPrefetched := map[int32]bool{}
	for event.node != 0 {
		if !isPrefetched[event.node] {
			if err := p.prefetchFrom(ctx, event.node, isPrefetched); err != nil {
				return err
			}
		}
		// The start of a batch is not another step if its completion is one. But a node that a repair has reset is a step
		// for each execution that mattered.
		n := p.nodes[event.node]
		laterEvent, wasMet := metAt[event.node]
		isStep := !wasMet || !event.isStart
		if n == nil || (wasMet && isStep && !event.at.Before(laterEvent)) {
			return nil
		}
		cause, err := p.causeOf(ctx, n, event)
		if err != nil {
			return err
		}
		if p.isExhausted() || (isStep && len(p.path) == maxPathSteps) {
			p.more = true
			return nil
		}
		if isStep {
			metAt[n.Node] = event.at
			p.path = append(p.path, pathNode{event, laterOf(cause.at, cause.skippedAt)})
		}
		event = cause
	}
	return nil
}

// causeOf returns the cause of an event of a node.
func (p *pathWalk) causeOf(ctx context.Context, n *timedNode, event nodeEvent) (nodeEvent, error) {
	if n.IsBatch && !event.isStart {
		rows, err := p.q.GetBatch(ctx, db.GetBatchParams{WorkflowID: p.id, Node: n.Node})
		if err != nil || len(rows) == 0 {
			return nodeEvent{}, err
		}
		last, err := p.causeOfCompletion(ctx, n.Node, rows[0].Lo, rows[0].Hi, event.at)
		if err != nil || last.node != 0 {
			return last, err
		}
	}
	return p.causeOfStart(ctx, n, laterOf(laterOf(event.at, event.skippedAt), p.run.GetCreatedAt().AsTime()))
}

// prefetchFrom reads the nodes that the walk is likely to meet next, so that a long chain takes few queries. Those are the
// node that released a node, and so on, and likewise the job that added it, as in a listing by pages.
func (p *pathWalk) prefetchFrom(ctx context.Context, node int32, isPrefetched map[int32]bool) error {
	chain, err := p.releaseChain(ctx, node)
	if err != nil {
		return err
	}
	for job := p.additionOf(node).ByNode; job != 0 && !isPrefetched[job] && len(chain) < 2*maxPathSteps; job = p.additionOf(job).ByNode {
		chain = append(chain, job)
	}
	for _, n := range chain {
		isPrefetched[n] = true
	}
	return p.loadWithUpstream(ctx, chain...)
}

// releaseChain returns a node, the one that released it, and so on.
func (p *pathWalk) releaseChain(ctx context.Context, node int32) ([]int32, error) {
	if n := p.nodes[node]; n != nil && n.ReleasedBy == 0 {
		return []int32{node}, nil
	}
	return p.q.ReleaseChain(ctx, db.ReleaseChainParams{WorkflowID: p.id, Node: node, MaxSteps: maxPathSteps})
}

// lastEvent returns the event at which the path ends.
func (p *pathWalk) lastEvent(ctx context.Context) (nodeEvent, error) {
	if p.workflow.cardSet.isLoneJob {
		return nodeEvent{node: 1, at: p.now}, nil
	}
	if p.run.GetFinishedAt() != nil {
		return p.causeOfCompletion(ctx, 0, 1, p.workflow.nodes, p.run.GetFinishedAt().AsTime())
	}
	last, err := p.q.LastReleased(ctx, db.LastReleasedParams{WorkflowID: p.id, Now: tables.TimeParam(p.now)})
	if err == nil && len(last) == 0 { // the run is on hold, or waits for more jobs
		last, err = p.q.LastJobsWithin(ctx, db.LastJobsWithinParams{ID: p.id, After: tables.TimeParam(uid.Time(p.id)), Until: tables.TimeParam(p.now), MaxRows: 1})
	}
	if err != nil || len(last) == 0 {
		return nodeEvent{}, err
	}
	node, err := p.outermostFlow(ctx, last[0])
	return nodeEvent{node: node, at: p.now}, err
}

// outermostFlow returns the outermost flow around a node, or the node itself if there is none. Calls are not part of the path.
func (p *pathWalk) outermostFlow(ctx context.Context, node int32) (int32, error) {
	if !p.workflow.cardSet.hasCalls {
		return node, nil
	}
	around, err := p.q.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: p.id, Node: node})
	for _, a := range around {
		if a.Flags&tables.FlagFlow != 0 {
			node = a.Node
		}
	}
	return node, err
}
