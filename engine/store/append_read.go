package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// additionReads collects what has to be read before chunks are added to locked workflows: the headers that the new jobs
// inherit, which of their keys are left out, and which of their names are taken.
type additionReads struct {
	workflows []uid.Workflow
	keys      db.LeftOutAmongParams
	names     db.TakenNamesParams
}

func (r *additionReads) add(id uid.Workflow, batch dag.ID, chunk *model.Chunk) {
	r.workflows = append(r.workflows, id)
	for i := range chunk.Nodes {
		for _, key := range leaveOutKeys(&chunk.Nodes[i]) {
			r.keys.Ids = append(r.keys.Ids, id)
			r.keys.Keys = append(r.keys.Keys, key)
		}
	}
	for _, name := range topLevelNames(chunk) {
		r.names.Ids = append(r.names.Ids, id)
		r.names.Batches = append(r.names.Batches, int32(batch))
		r.names.Names = append(r.names.Names, name)
	}
}

// queue queues the reads, which fill the fields headers, leftOut and takenNames of the graphs.
func (r *additionReads) queue(tx *pipelinedTx, graphs *graphSet) {
	if ids := r.workflows; len(ids) > 0 {
		queueQuery(tx, tables.WithDayPartitions(db.HeadersOfWorkflowsQuery, ids), ids).forEach(func(row db.HeadersOfWorkflowsView) {
			graphs.get(row.ID()).headers = row.Headers()
		})
	}
	if p := &r.keys; len(p.Ids) > 0 {
		queueQuery(tx, db.LeftOutAmongQuery, p.Ids, p.Keys).forEach(func(row db.LeftOutAmongView) {
			g := graphs.get(row.WorkflowID())
			if g.leftOut == nil {
				g.leftOut = map[string]bool{}
			}
			g.leftOut[row.Key()] = true
		})
	}
	if p := &r.names; len(p.Ids) > 0 {
		queueQuery(tx, tables.WithDayPartitions(db.TakenNamesQuery, p.Ids), p.Ids, p.Batches, p.Names).forEach(func(row db.TakenNamesView) {
			graphs.get(row.ID()).markNameTaken(dag.ID(row.Batch()), row.Name())
		})
	}
}

// markNameTaken records that a member of a batch has a name, so that no further node gets it.
func (g *graph) markNameTaken(batch dag.ID, name string) {
	if g.takenNames == nil {
		g.takenNames = map[batchName]bool{}
	}
	g.takenNames[batchName{batch, name}] = true
}
