package store

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// lockedCommand is a command behind its locks, before the rules decide.
type lockedCommand struct {
	ctx    context.Context
	tx     *pipelinedTx
	graphs *graphSet
	graph  *graph
	writer *decisionWriter
	node   dag.ID
	lone   *promotedJob // nil: the run is a graph
	leases Leases
	// checkDecision, if a plan sets it, may refuse what the rules have decided.
	checkDecision func() error
}

// loadNodes reads nodes.
func (cmd *lockedCommand) loadNodes(nodes ...dag.ID) error {
	var missing jobList
	for _, id := range nodes {
		if _, known := cmd.graph.rows[id]; !known && !cmd.graph.rootImplied {
			missing.add(cmd.graph.id, id)
		}
	}
	if len(missing.ids) > 0 {
		queueQuery(cmd.tx, tables.WithDayPartitions(db.NodesByNumberQuery, missing.ids), missing.ids, missing.nodes).forEach(cmd.graphs.putNode)
	}
	return cmd.tx.send(cmd.ctx)
}

// readCalls reads the calls of a flow.
func (cmd *lockedCommand) readCalls(flow dag.ID) ([]*heddlev1.Call, error) {
	rows, err := db.New(cmd.tx.conn).CallsOf(cmd.ctx, db.CallsOfParams{ID: cmd.graph.id, Node: int32(flow)})
	if err != nil {
		return nil, err
	}
	calls := make([]*heddlev1.Call, len(rows))
	for i, r := range rows {
		calls[i] = &heddlev1.Call{}
		if err := proto.Unmarshal(r.Body, calls[i]); err != nil {
			return nil, fmt.Errorf("call %d of flow %d: %w", r.Place, flow, err)
		}
		calls[i].Node = r.Child
	}
	return calls, nil
}
