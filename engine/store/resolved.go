package store

import (
	"context"
	"errors"
	"slices"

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

// addRetriedJobs adds the failed and cancelled jobs that the decision runs again to a list. With onlyInFlows, it omits
// those that are not flows or inside flows.
func (g *graph) addRetriedJobs(jobs *nodeList, onlyInFlows bool) {
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		was := g.rows[change.Node.ID].before
		isRetried := change.Reset && change.Node.State != dag.Ended && !was.IsBatch && was.Outcome&(dag.Failed|dag.Cancelled) != 0
		if isRetried && (!onlyInFlows || g.outermostFlowOf(was.ID) != dag.Root) {
			jobs.add(g.id, was.ID)
		}
	}
}

// outermostFlowOf returns the outermost flow that is or holds a node, or the root if there is none.
func (g *graph) outermostFlowOf(id dag.ID) dag.ID {
	outermost := dag.Root
	for ; id > dag.Root; id = g.rows[id].before.Batch {
		if g.rows[id].before.Flow {
			outermost = id
		}
	}
	return outermost
}

// readResolved counts the resolved jobs that would run again. Of a large batch, it examines only a sample.
func (d *planDescriber) readResolved(ctx context.Context) error {
	var jobs nodeList
	for _, g := range d.graphs {
		const onlyInFlows = false
		g.addRetriedJobs(&jobs, onlyInFlows)
		for i := range g.decision.Changes {
			change := &g.decision.Changes[i]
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

var errReachesResolved = errors.New("retrying it would also rerun another job in the same flow, whose failure somebody has already resolved; to do that anyway, retry it by its ID")

// passOverFlowsWithResolvedCalls is for an operation that omits resolved jobs. A flow and its failed calls are retried together,
// so the retry of one could still reach a resolved other. It removes the events in such flows, and decides again.
func (graphs *graphSet) passOverFlowsWithResolvedCalls(ctx context.Context, tx *pipelinedTx, leasesOf func(uid.Workflow) (Leases, error), result *stepResult) error {
	var jobs nodeList
	for _, g := range graphs.sorted() {
		const onlyInFlows = true
		g.addRetriedJobs(&jobs, onlyInFlows)
	}
	resolved, err := resolvedAmong(ctx, tx, jobs)
	if err != nil || len(resolved) == 0 {
		return err
	}
	for _, job := range resolved {
		g := graphs.byID[job.Workflow]
		flow := g.outermostFlowOf(dag.ID(job.Node))
		g.events = slices.DeleteFunc(g.events, func(event dag.Event) bool {
			isInFlow := g.outermostFlowOf(event.Node) == flow
			if isInFlow {
				result.passOver(uid.Job{Workflow: g.id, Node: jobOfEvent(&event)}, errReachesResolved)
			}
			return isInFlow
		})
		g.forgetDecision()
	}
	return graphs.decideDroppingRefused(ctx, tx, leasesOf, result)
}
