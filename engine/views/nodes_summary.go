package views

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// endedStateOffset is what the queries of nodes add to the outcome of an ended node, so that one
// column can hold either an open state or an outcome.
const endedStateOffset = 10

// nodeSummary has the name, kind, state and times of a job or batch, for views that show many nodes.
type nodeSummary struct {
	db.NodeFactsRow
	kind  string // empty for a batch
	state heddlev1.State
}

// outcome returns the node's outcome, or 0 while it is open.
func (summary *nodeSummary) outcome() int32 { return max(summary.State-endedStateOffset, 0) }

// outcomeForEdges returns the outcome that the edges out of the node see, as dag.Node.ForEdges defines it.
func (summary *nodeSummary) outcomeForEdges() int32 {
	node := dag.Node{
		IsBatch: summary.IsBatch, Outcome: dag.Outcome(summary.outcome()), Released: summary.Flags&tables.FlagReleased != 0,
		LeftOut: summary.Flags&tables.FlagLeftOut != 0, SelfSkipped: summary.Flags&tables.FlagSelfSkipped != 0,
	}
	return int32(node.ForEdges())
}

// readNodeSummaries reads the summaries of a workflow's nodes. It leaves out nodes that do not exist.
func (v *Views) readNodeSummaries(ctx context.Context, id uid.Workflow, nodes []int32, now time.Time) (map[int32]*nodeSummary, error) {
	summaries := make(map[int32]*nodeSummary, len(nodes))
	if len(nodes) == 0 {
		return summaries, nil
	}
	rows, err := v.readDB.NodeFacts(ctx, db.NodeFactsParams{
		WorkflowID: id,
		Nodes:      nodes,
		Leased:     v.leasedNodes(id),
		Now:        tables.TimeParam(now),
	})
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		summary := &nodeSummary{NodeFactsRow: r, state: tables.DecodeNodeState(r.State)}
		if !r.IsBatch {
			route, err := v.writer.Route(ctx, r.Route)
			if err != nil {
				return nil, err
			}
			summary.kind = route.Kind
			if summary.state == heddlev1.State_STATE_RUNNING {
				if lease, _, ok := v.leases().LeaseOf(uid.Job{Workflow: id, Node: r.Node}); ok {
					summary.StartedAt = tables.TimeParam(time.UnixMicro(lease.GrantedAt))
				}
			}
		}
		summaries[r.Node] = summary
	}
	return summaries, nil
}
