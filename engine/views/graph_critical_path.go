package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxPathSteps bounds the steps of a critical path.
const maxPathSteps = 1000

// CriticalPath returns the chain of nodes that determined how long a workflow took. It starts at
// the node that ended last, or at the open job that became due last, and goes back from each node
// to the one that released or added it. In the response, a batch that has ended comes after its members,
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
	walk := pathWalk{v: v, run: run, workflow: w, summaries: map[int32]*nodeSummary{}, seen: map[int32]bool{}}
	if err := walk.walkBack(ctx); err != nil {
		return nil, fmt.Errorf("compute the critical path of workflow %s: %w", id, err)
	}
	slices.Reverse(walk.path)
	resp := &heddlev1.CriticalPathResponse{More: walk.more}
	paths := batchPathFields{}
	for _, node := range walk.path {
		summary := walk.summaries[node]
		step := &heddlev1.PathStep{
			Node:       node,
			Group:      w.cardSet.cardOf(node),
			Name:       summary.Name,
			Kind:       summary.kind,
			IsBatch:    summary.IsBatch,
			State:      summary.state,
			ReleasedAt: walk.releasedAt(summary),
			StartedAt:  tables.ProtoTimeOfColumn(summary.StartedAt),
			FinishedAt: tables.ProtoTimeOfColumn(summary.FinishedAt),
		}
		paths.add(id, summary.Batch, &step.BatchPath)
		resp.Steps = append(resp.Steps, step)
	}
	if err := errors.Join(walk.showLostTime(ctx, resp.GetSteps()), paths.fill(ctx, v.readDB)); err != nil {
		return nil, fmt.Errorf("compute the critical path of workflow %s: %w", id, err)
	}
	return resp, nil
}

// pathWalk is the state of a walk backwards along the critical path.
type pathWalk struct {
	v         *Views
	run       *heddlev1.Workflow
	workflow  *shownWorkflow
	additions []db.AdditionsRow // in the order of their nodes
	summaries map[int32]*nodeSummary
	seen      map[int32]bool
	path      []int32 // the last step first
	more      bool    // the path is longer than maxPathSteps
}

// walkBack walks from the end of the path to its start, a member of the root that no node has released.
func (p *pathWalk) walkBack(ctx context.Context) error {
	node, err := p.lastNode(ctx)
	if err != nil {
		return err
	}
	p.additions, err = p.v.readDB.Additions(ctx, db.AdditionsParams{ID: p.workflow.id})
	if err != nil {
		return err
	}
	if err := p.walkFrom(ctx, node); err != nil {
		return err
	}
	return p.crossRepairs(ctx)
}

// walkFrom adds a node and everything that it waited for to the path.
func (p *pathWalk) walkFrom(ctx context.Context, node int32) (err error) {
	for node != 0 && !p.more {
		if p.seen[node] {
			// The walk entered this batch from its end, and has now reached its first member.
			// It continues with what released the batch.
			node, err = p.predecessor(ctx, node)
			if err != nil {
				return err
			}
			continue
		}
		chain, err := p.releaseChain(ctx, node)
		if err != nil {
			return err
		}
		for _, n := range chain {
			if p.summaries[n] == nil || p.seen[n] {
				return nil // retention has removed the node, or it was retried meanwhile
			}
			if len(p.path) == maxPathSteps {
				p.more = true
				return nil
			}
			p.seen[n] = true
			p.path = append(p.path, n)
			node = n
		}
		summary := p.summaries[node]
		if summary.IsBatch && summary.outcome() != 0 {
			// The batch ended when its last member did.
			member, err := p.lastMember(ctx, node)
			if err != nil {
				return err
			}
			if member != 0 {
				node = member
				continue
			}
		}
		node, err = p.predecessor(ctx, node)
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseChain returns a node, the one that released it, and so on. It also loads their summaries.
func (p *pathWalk) releaseChain(ctx context.Context, node int32) ([]int32, error) {
	if summary := p.summaries[node]; summary != nil && summary.ReleasedBy == 0 {
		return []int32{node}, nil
	}
	chain, err := p.v.readDB.ReleaseChain(ctx, db.ReleaseChainParams{WorkflowID: p.workflow.id, Node: node, MaxSteps: maxPathSteps})
	if err != nil {
		return nil, err
	}
	return chain, p.loadSummaries(ctx, chain)
}

// additionOf returns the addition in which a job added a node. It is the zero value for any other node.
func (p *pathWalk) additionOf(node int32) db.AdditionsRow {
	next := sort.Search(len(p.additions), func(i int) bool { return p.additions[i].FirstNode > node })
	if next == 0 || node >= p.additions[next-1].FirstNode+p.additions[next-1].Nodes {
		return db.AdditionsRow{}
	}
	return p.additions[next-1]
}

// loadProducers loads the summaries of a job, of the job that added it, and so on. A listing by pages forms a long chain.
func (p *pathWalk) loadProducers(ctx context.Context, job int32) error {
	var chain []int32
	for ; job != 0 && p.summaries[job] == nil && len(chain) < maxPathSteps; job = p.additionOf(job).ByNode {
		chain = append(chain, job)
	}
	return p.loadSummaries(ctx, chain)
}

// predecessor returns what a node on the path waited for: the node that released it, or else the job that added it,
// or else the batch around it. It returns 0 at the start of the path.
func (p *pathWalk) predecessor(ctx context.Context, node int32) (int32, error) {
	summary := p.summaries[node]
	if summary.ReleasedBy == 0 && p.run.GetLastRepair() != nil {
		if err := p.restoreReleasedBy(ctx, summary); err != nil {
			return 0, err
		}
	}
	if summary.ReleasedBy != 0 {
		if p.seen[summary.ReleasedBy] {
			return 0, nil
		}
		return summary.ReleasedBy, nil
	}
	// If the node's batch is part of the same addition, that batch comes first.
	if added := p.additionOf(node); summary.Batch < added.FirstNode && !p.seen[added.ByNode] {
		if !added.AtOnce {
			summary.ReleasedBy = added.ByNode
		}
		return added.ByNode, p.loadProducers(ctx, added.ByNode)
	}
	if summary.Batch == 0 {
		return 0, nil
	}
	return summary.Batch, p.loadSummaries(ctx, []int32{summary.Batch})
}

// restoreReleasedBy sets ReleasedBy, which a rerun clears, to the last parent that finished before the node started.
func (p *pathWalk) restoreReleasedBy(ctx context.Context, summary *nodeSummary) error {
	edges, err := p.v.readDB.EdgesUp(ctx, db.EdgesUpParams{WorkflowID: p.workflow.id, Nodes: []int32{summary.Node}, MaxRows: maxEdgesOnPage})
	if err != nil {
		return err
	}
	parents := make([]int32, len(edges))
	for i, edge := range edges {
		parents[i] = edge.Parent
	}
	err = p.loadSummaries(ctx, parents)
	var latest time.Time
	for _, node := range parents {
		parent := p.summaries[node]
		if parent == nil {
			continue
		}
		if end := parent.FinishedAt.Time; end.After(latest) && (!summary.StartedAt.Valid || !end.After(summary.StartedAt.Time)) {
			summary.ReleasedBy, latest = node, end
		}
	}
	return err
}

// loadSummaries reads the summaries of those nodes that the walk has not read yet.
func (p *pathWalk) loadSummaries(ctx context.Context, nodes []int32) error {
	missing := slices.DeleteFunc(slices.Clone(nodes), func(n int32) bool { return p.summaries[n] != nil })
	summaries, err := p.v.readNodeSummaries(ctx, p.workflow.id, missing, p.workflow.now)
	for n, summary := range summaries {
		p.summaries[n] = summary
	}
	return err
}

// lastNode returns the node at which the path ends.
func (p *pathWalk) lastNode(ctx context.Context) (int32, error) {
	if p.workflow.cardSet.isLoneJob {
		return 1, nil
	}
	open, err := p.v.readDB.LastReleased(ctx, db.LastReleasedParams{WorkflowID: p.workflow.id, Now: tables.TimeParam(p.workflow.now)})
	if err != nil {
		return 0, err
	}
	if len(open) > 0 {
		return p.outermostFlow(ctx, open[0])
	}
	return p.lastMemberBetween(ctx, 0, 1, p.workflow.nodes)
}

// outermostFlow returns the outermost flow around a node, or the node itself if there is none. Calls are not part of the path.
func (p *pathWalk) outermostFlow(ctx context.Context, node int32) (int32, error) {
	if !p.workflow.cardSet.hasCalls {
		return node, nil
	}
	around, err := p.v.readDB.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: p.workflow.id, Node: node})
	for _, a := range around {
		if a.Flags&tables.FlagFlow != 0 {
			node = a.Node
		}
	}
	return node, err
}

// lastMember returns the direct member of a batch that ended last, or 0 if there is none.
func (p *pathWalk) lastMember(ctx context.Context, batch int32) (int32, error) {
	rows, err := p.v.readDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: p.workflow.id, Node: batch})
	if err != nil || len(rows) == 0 {
		return 0, err
	}
	return p.lastMemberBetween(ctx, batch, rows[0].Lo, rows[0].Hi)
}

// lastMemberBetween is like lastMember, for a batch whose members lie between the nodes lo and hi.
func (p *pathWalk) lastMemberBetween(ctx context.Context, batch, lo, hi int32) (int32, error) {
	nodes, err := p.v.readDB.LastEndedMember(ctx, db.LastEndedMemberParams{WorkflowID: p.workflow.id, Lo: lo, Hi: hi, Batch: batch})
	if err != nil || len(nodes) == 0 {
		return 0, err
	}
	return nodes[0], p.loadSummaries(ctx, nodes)
}

// releasedAt returns when the last thing that a node waited for was over, or nil if the node is still blocked.
func (p *pathWalk) releasedAt(summary *nodeSummary) *timestamppb.Timestamp {
	if summary.state == heddlev1.State_STATE_BLOCKED && summary.Flags&tables.FlagParked == 0 {
		return nil
	}
	var at pgtype.Timestamptz
	switch {
	case summary.ReleasedBy != 0:
		if by := p.summaries[summary.ReleasedBy]; by != nil {
			at = by.FinishedAt
		}
	case summary.Batch != 0:
		if around := p.summaries[summary.Batch]; around != nil {
			at = around.StartedAt
		}
	default:
		return tables.ProtoTime(laterOf(uid.Time(p.workflow.id), time.Unix(0, 0)))
	}
	return tables.ProtoTimeOfColumn(at)
}

// showLostTime sets the time that each job on the path spent in earlier attempts, and waiting for a repair.
func (p *pathWalk) showLostTime(ctx context.Context, steps []*heddlev1.PathStep) error {
	attempts, err := p.v.readDB.AttemptsOf(ctx, db.AttemptsOfParams{WorkflowID: p.workflow.id, Nodes: p.path, MaxRows: maxTimelineAttempts})
	idle := idlePeriodsOf(p.run)
	earlier := map[int32]time.Duration{}
	for _, a := range attempts {
		if a.How == takenBackEndOffset+int16(dag.Succeeded) {
			earlier[a.Node] = 0
		} else if a.StartedAt.Valid {
			earlier[a.Node] += a.FinishedAt.Time.Sub(a.StartedAt.Time) - idle.overlap(period{a.StartedAt.Time, a.FinishedAt.Time})
		}
	}
	previousEnd := p.run.GetCreatedAt().AsTime()
	for _, step := range steps {
		if step.GetIsBatch() {
			continue
		}
		end := p.workflow.now
		if step.GetFinishedAt() != nil {
			end = step.GetFinishedAt().AsTime()
		}
		step.EarlierAttempts = durationpb.New(max(earlier[step.GetNode()], 0))
		step.Idle = durationpb.New(idle.overlap(period{previousEnd, end}))
		previousEnd = laterOf(previousEnd, end)
	}
	return err
}
