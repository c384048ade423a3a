package store

import (
	"context"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// insertAdditions inserts the nodes and edges that a transaction adds to its graphs. For a few jobs, it only queues the
// statements. Many jobs are worth the extra round trips of COPY, so it then sends all that is queued, and copies the rows.
//
// Call it after decisionWriter.addDecision, which completes the rows, and before decisionWriter.queue.
func (s *Store) insertAdditions(ctx context.Context, tx *pipelinedTx, graphs ...*graph) error {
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
	nextNodes.queue(tx, db.SetNextNodesSQL)
	if rows.NumJobs() < s.thresholds.MinJobsToCopy || tx.plan != nil {
		queueGenerated(tx, rows.Queue)
		return nil
	}
	if err := tx.send(ctx); err != nil {
		return err
	}
	return rows.Write(ctx, tx.conn, func(*db.Queries) error { return nil })
}

// queueGenerated queues the statements that a function runs through the generated queries. They must return no rows.
func queueGenerated(tx *pipelinedTx, run func(context.Context, *db.Queries) error) {
	pipe := &create.Pipe{}
	_ = run(context.Background(), db.New(pipe)) // a pipe only collects the statements, so it cannot fail
	for _, statement := range pipe.QueuedQueries {
		tx.queue(statement.SQL, statement.Arguments...)
	}
}
