package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// The query ResolvedAmong says which failures and cancels a person has resolved.

// resolvedAmong returns those of the jobs that are resolved.
func resolvedAmong(ctx context.Context, tx *pipelinedTx, jobs nodeList) (resolved []uid.Job, err error) {
	if len(jobs.ids) == 0 {
		return nil, nil
	}
	first, last := tables.BoundsOf(jobs.ids)
	queueQuery(tx, db.ResolvedAmongQuery, jobs.ids, jobs.nodes, first, last).forEach(func(row db.ResolvedAmongView) {
		resolved = append(resolved, uid.Job{Workflow: row.ID(), Node: row.Node()})
	})
	err = tx.send(ctx)
	return resolved, err
}

// retriesFailedJob reports whether a change runs a failed or cancelled job again.
func (g *graph) retriesFailedJob(change *dag.Change) bool {
	was := g.rows[change.Node.ID].before
	return change.Reset && change.Node.State != dag.Ended && !was.IsBatch && was.Outcome&(dag.Failed|dag.Cancelled) != 0
}

// readResolved counts the resolved jobs that would run again. Of a large batch, it examines only a sample.
func (d *planDescriber) readResolved(ctx context.Context) error {
	var jobs nodeList
	for _, g := range d.graphs {
		if g.omitsResolved {
			continue
		}
		for i := range g.decision.Changes {
			change := &g.decision.Changes[i]
			if g.retriesFailedJob(change) {
				jobs.add(g.id, change.Node.ID)
			}
			if batch := &change.Node; change.RetriesLater {
				d.tx.plan.HasUncountedResolved = true
				queueQuery(d.tx, db.MembersWithDecisionsQuery, g.id, int32(batch.ID), int32(batch.Lo), int32(batch.Hi), maxResolvedRead, failuresIn(batch)).
					forEach(func(row db.MembersWithDecisionsView) {
						if _, isLoaded := g.rows[dag.ID(row.Node())]; !isLoaded {
							jobs.add(g.id, dag.ID(row.Node()))
						}
					})
			}
		}
	}
	if err := d.tx.send(ctx); err != nil || len(jobs.ids) == 0 {
		return err
	}
	params := db.ResolvedAmongParams{Ids: jobs.ids, Nodes: jobs.nodes}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	resolved, err := d.tx.queries().ResolvedAmong(ctx, params)
	d.tx.plan.Resolved += int64(len(resolved))
	return err
}

// failuresIn returns which of the outcomes failed and cancelled the members of a batch have.
func failuresIn(batch *dag.Node) (outcomes []int16) {
	if batch.NumFailed > 0 {
		outcomes = append(outcomes, int16(dag.Failed))
	}
	if batch.NumCancelled > 0 {
		outcomes = append(outcomes, int16(dag.Cancelled))
	}
	return outcomes
}

// maxResolvedRead bounds the members of a large batch that readResolved examines.
const maxResolvedRead int32 = 1000
