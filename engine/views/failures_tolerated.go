package views

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/tolerance"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// countedBatch is a batch or a root with its counters.
type countedBatch struct {
	dag.Node
	// mayContainBranch is true if a node in the batch may be in a failure branch because of its own dependencies.
	// It is set only in runs with a tolerated failure.
	mayContainBranch bool
}

// flagTolerated flags the failures that the recommended repair omits as tolerated.
func (fs *failures) flagTolerated(ctx context.Context, q *db.Queries) error {
	if err := fs.readBatches(ctx, q); err != nil {
		return err
	}
	for i := range fs.all {
		fs.all[i].isTolerated = fs.isTolerated(&fs.all[i], nil)
	}
	// Only the edges show whether a tolerated job belongs to a failure branch.
	upstream, err := fs.readUpstreamOfTolerated(ctx, q)
	for i := range fs.all {
		f := &fs.all[i]
		if links := upstream[f.job.Workflow]; f.isTolerated && links != nil {
			f.isTolerated = fs.isTolerated(f, links)
		}
	}
	return err
}

// readTolerance reads what surrounds the failures, and flags the tolerated ones. It removes none.
func (fs *failures) readTolerance(ctx context.Context, q *db.Queries) error {
	if err := fs.readSurroundings(ctx, q); err != nil {
		return err
	}
	return fs.flagTolerated(ctx, q)
}

// showTolerated sets Tolerated of jobs, given their rows.
func (v *Views) showTolerated(ctx context.Context, rows []jobRow, jobs []*heddlev1.Job) error {
	fs := &failures{}
	var failed []*heddlev1.Job
	for i, job := range jobs {
		if dag.Outcome(rows[i].Outcome) == dag.Failed {
			fs.all, failed = append(fs.all, failure{job: jobIDOf(&rows[i]), node: nestedNodeOf(&rows[i])}), append(failed, job)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	err := fs.readTolerance(ctx, v.readDB)
	for i, job := range failed {
		job.Tolerated = fs.all[i].isTolerated
	}
	return err
}

// readSurroundings reads the batches and flows around the failures, and flags those with open marks.
func (fs *failures) readSurroundings(ctx context.Context, q *db.Queries) (err error) {
	nodes := make(map[uid.Job]nestedNode, len(fs.all))
	for _, f := range fs.all {
		nodes[f.job] = f.node
	}
	fs.around, err = readContainers(ctx, q, nodes)
	if err != nil {
		return err
	}
	return fs.flagOpenMarks(ctx, q, fs.around)
}

// readBatches reads the counters of the batches and roots around the failed jobs.
func (fs *failures) readBatches(ctx context.Context, q *db.Queries) error {
	params := db.BatchCountersParams{}
	for _, run := range fs.runsOf(func(*failure) bool { return true }) {
		params.Ids, params.Nodes = append(params.Ids, run), append(params.Nodes, int32(dag.Root))
	}
	if len(params.Ids) == 0 {
		return nil
	}
	for id := range fs.around {
		params.Ids, params.Nodes = append(params.Ids, id.Workflow), append(params.Nodes, id.Node)
	}
	rows, err := q.BatchCounters(ctx, params)
	fs.batches = make(map[uid.Job]*countedBatch, len(rows))
	for _, r := range rows {
		b := &countedBatch{Node: dag.Node{
			IsBatch: true, State: dag.State(r.State), Outcome: dag.Outcome(r.Outcome), Total: r.Total, NumFailed: r.Failed, NumCancelled: r.Cancelled,
			Tolerance: dag.Tolerance{Count: r.ToleranceCount, Percent: r.TolerancePercent}, Lo: dag.ID(r.Lo), Hi: dag.ID(r.Hi),
		}}
		tables.DecodeDetails(&b.Node, r.Details)
		fs.batches[uid.Job{Workflow: r.ID, Node: r.Node}] = b
	}
	return err
}

// rootOf returns the root of a failure's run. It is nil for a standalone job.
func (fs *failures) rootOf(f *failure) *countedBatch {
	return fs.batches[uid.Job{Workflow: f.job.Workflow}]
}

func (fs *failures) isTolerated(f *failure, upstream tolerance.Upstream) bool {
	root := fs.rootOf(f)
	if root == nil || f.node.outcome != dag.Failed || f.hasOpenMark {
		return false
	}
	path := tolerance.Path{Upstream: upstream, RunHasEnded: root.State == dag.Ended}
	for id, n := range fs.outwardsFrom(f) {
		node := dag.Node{
			ID: dag.ID(id.Node), Cleanup: n.flags&tables.FlagCleanup != 0, Hold: n.flags&tables.FlagHold != 0, HasChildren: n.flags&tables.FlagChildren != 0,
			Producer: fs.batches[id] == nil && n.flags&tables.FlagProducer != 0,
		}
		if n.outcome != dag.None {
			node.State = dag.Ended
		}
		outer := &dag.Node{} // a flow
		if b := fs.batches[uid.Job{Workflow: id.Workflow, Node: max(n.container, 0)}]; b != nil {
			outer = &b.Node
		}
		if path.Step(&node, outer) {
			return true
		}
	}
	return false
}

// readUpstreamOfTolerated reads the edges upstream of the flagged failures. It omits the runs that have no failure branch.
func (fs *failures) readUpstreamOfTolerated(ctx context.Context, q *db.Queries) (map[uid.Workflow]tolerance.Upstream, error) {
	runs := fs.runsOf(func(f *failure) bool { return f.isTolerated })
	if len(runs) == 0 {
		return nil, nil
	}
	runs, err := q.RunsWithFailureEdges(ctx, db.RunsWithFailureEdgesParams(tables.SpanOf(runs)))
	if err != nil || len(runs) == 0 {
		return nil, err
	}
	if err := fs.flagBatchesWithBranches(ctx, q, runs); err != nil {
		return nil, err
	}
	var params db.UpstreamLinksParams
	isAsked := map[uid.Job]bool{}
	for _, f := range fs.all {
		start := uid.Job{Workflow: f.job.Workflow, Node: f.node.container}
		if b := fs.batches[start]; b == nil || b.mayContainBranch && f.job.Node > 0 {
			start = f.job
		}
		if f.isTolerated && !isAsked[start] && slices.Contains(runs, start.Workflow) {
			isAsked[start] = true
			params.Ids, params.Nodes = append(params.Ids, start.Workflow), append(params.Nodes, start.Node)
		}
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.UpstreamLinks(ctx, params)
	return tolerance.UpstreamByRun(rows), err
}

// flagBatchesWithBranches sets mayContainBranch for the batches of some runs.
func (fs *failures) flagBatchesWithBranches(ctx context.Context, q *db.Queries, runs []uid.Workflow) error {
	var params db.BatchesWithBranchesParams
	var batches []*countedBatch
	for id, b := range fs.batches {
		if slices.Contains(runs, id.Workflow) {
			params.Ids, params.Nodes = append(params.Ids, id.Workflow), append(params.Nodes, id.Node)
			params.Los, params.His = append(params.Los, int32(b.Lo)), append(params.His, int32(b.Hi))
			batches = append(batches, b)
		}
	}
	params.First, params.Last = tables.BoundsOf(runs)
	ords, err := q.BatchesWithBranches(ctx, params)
	for _, ord := range ords {
		batches[ord-1].mayContainBranch = true
	}
	return err
}

// tolerantAmong returns those of some batches and roots in which the failure of an ordinary member is tolerated.
// The value for a batch is true if it may contain a failure branch.
func tolerantAmong(ctx context.Context, q *db.Queries, batches []uid.Job) (map[uid.Job]bool, error) {
	fs := &failures{}
	for _, batch := range batches {
		member := uid.Job{Workflow: batch.Workflow, Node: -1 - batch.Node} // no node has this number
		fs.all = append(fs.all, failure{job: member, node: nestedNode{container: batch.Node, outcome: dag.Failed}})
	}
	err := fs.readTolerance(ctx, q)
	tolerant := map[uid.Job]bool{}
	for i, batch := range batches {
		if b := fs.batches[batch]; b != nil && fs.all[i].isTolerated {
			tolerant[batch] = b.mayContainBranch
		}
	}
	return tolerant, err
}
