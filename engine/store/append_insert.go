package store

import (
	"context"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// queueAdditions queues the inserts of the nodes and edges that a transaction adds to its graphs, with one statement for
// each table. Call it after decisionWriter.addDecision, which completes the rows, and before decisionWriter.queue.
func queueAdditions(tx *pipelinedTx, graphs ...*graph) {
	var rows create.Rows
	var promoted promotions
	var nextNodes nodeList
	for _, g := range graphs {
		if g.addition == nil {
			continue
		}
		nextNode := g.addition.addRowsTo(&rows, g.id)
		if lone := g.addition.promoted; lone != nil {
			promoted.add(g.id, lone, nextNode)
		} else {
			nextNodes.add(g.id, nextNode)
		}
	}
	promoted.queue(tx)
	queueGenerated(tx, rows.Queue)
	nextNodes.queue(tx, db.SetNextNodesSQL)
}

// queueGenerated queues the statements that a function runs through the generated queries. They must return no rows.
func queueGenerated(tx *pipelinedTx, run func(context.Context, *db.Queries) error) {
	pipe := &create.Pipe{}
	_ = run(context.Background(), db.New(pipe)) // a pipe only collects the statements, so it cannot fail
	for _, statement := range pipe.QueuedQueries {
		tx.queue(statement.SQL, statement.Arguments...)
	}
}
