package store

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Kinds of rows in which nodes are read.
const (
	kindOpenJob int16 = iota
	kindFinishedJob
	kindBatch
)

// nodeRow is what a row says of a node beyond the rules.
type nodeRow struct {
	kind     int16
	flags    int32
	turn     int32
	attempt  int16
	priority int16
	opts     []byte
	before   dag.Node
}

// graph is the part of one workflow that a transaction has loaded behind the
// workflow's lock, with the events that it decides.
type graph struct {
	id           uid.Workflow
	region       *dag.Region
	rows         map[dag.ID]nodeRow
	nextNode     int32
	rootPriority int16 // of the root
	events       []dag.Event
	// reportedEnds are the jobs whose rows the reports themselves have moved, with
	// the outcome that was written.
	reportedEnds map[dag.ID]dag.Outcome
	// rootImplied: a lone job; its root is only implied and has no row.
	rootImplied bool
	decision    dag.Decision
	decided     bool
	addition    *addition // what an append writes
	// flows are the open ones that readFlows has read.
	flows map[dag.ID]*flowRow
	// keyFacts is for the idempotency keys of the nodes that are added.
	keyFacts keyFacts
	// flowResult is that of a flow which was submitted alone, and succeeds in this transaction.
	flowResult []byte

	// Read only for the events that need them.
	headers                        []byte // JobOptions that have those of the workflow
	storedAdditions                []db.AdditionsRow
	leftOut                        map[string]bool // keys that the workflow remembers
	headersQueued, additionsQueued bool
}

func newGraph(id uid.Workflow) *graph {
	return &graph{id: id, region: dag.NewRegion(), rows: map[dag.ID]nodeRow{}, reportedEnds: map[dag.ID]dag.Outcome{}}
}

// graphSet are the loaded parts of several workflows, by id. limit replaces
// dag.CascadeLimit in all of them when it is positive.
type graphSet struct {
	byID         map[uid.Workflow]*graph
	cascadeLimit int32
}

func (s *Store) newGraphSet() *graphSet {
	return &graphSet{byID: map[uid.Workflow]*graph{}, cascadeLimit: s.cascadeLimit}
}

func (graphs *graphSet) get(id uid.Workflow) *graph {
	g, ok := graphs.byID[id]
	if !ok {
		g = newGraph(id)
		g.region.CascadeLimit = graphs.cascadeLimit
		graphs.byID[id] = g
	}
	return g
}

// sorted gives the graphs in the order of their ids.
func (graphs *graphSet) sorted() []*graph {
	list := make([]*graph, 0, len(graphs.byID))
	for _, g := range graphs.byID {
		list = append(list, g)
	}
	slices.SortFunc(list, func(a, b *graph) int { return uid.Compare(a.id, b.id) })
	return list
}

// queueLocks queues the locks of workflows, in the order of their ids, and puts
// their roots.
func (graphs *graphSet) queueLocks(tx *pipelinedTx, ids []uid.Workflow) {
	queueQuery(tx, db.LockWorkflowsQuery, ids).forEach(func(r db.LockWorkflowsView) { graphs.get(r.ID()).putRoot(r) })
}

// putRoot takes a row of LockWorkflows.
func (g *graph) putRoot(r db.LockWorkflowsView) {
	flags := r.Flags()
	g.nextNode, g.rootPriority = r.NextNode(), r.Priority()
	n := dag.Node{
		ID: dag.Root, Batch: dag.NoBatch, IsBatch: true, Lo: 1, Hi: dag.ID(g.nextNode - 1),
		State: dag.State(r.State()), Outcome: dag.Outcome(r.Outcome()), Life: r.Life(), Total: r.Total(),
		NumSucceeded: r.Succeeded(), NumFailed: r.Failed(), NumCancelled: r.Cancelled(), NumSkipped: r.Skipped(),
		Tolerance: dag.Tolerance{Count: r.ToleranceCount(), Percent: r.TolerancePercent()},
	}
	applyRuleFlags(&n, flags)
	n.Released = true
	g.region.Put(n)
	g.rows[dag.Root] = nodeRow{kind: kindBatch, flags: flags, priority: g.rootPriority, before: n}
}

// putNode takes a row in the shape of the queries of nodes.
func (graphs *graphSet) putNode(r db.NodeView) { graphs.get(r.WorkflowID()).putNode(r) }

func (g *graph) putNode(r db.NodeView) dag.ID {
	id := dag.ID(r.Node())
	if _, known := g.rows[id]; known {
		return id
	}
	kind, flags := r.Kind(), r.Flags()&^flagWait
	n := dag.Node{
		ID: id, Batch: dag.ID(r.Batch()), IsBatch: kind == kindBatch,
		State: dag.State(r.State()), Outcome: dag.Outcome(r.Outcome()),
		Need: r.Need(), Slack: r.Slack(), Join: r.JoinK(), Life: r.Life(), ReleasedBy: dag.ID(r.ReleasedBy()),
		Hi: -1, Wait: r.Flags()&flagWait != 0,
	}
	applyRuleFlags(&n, flags)
	switch kind {
	case kindOpenJob:
		n.Total = r.Total()
		if n.Parked { // to the rules it is released
			n.State, n.Awaits, n.Need = dag.Released, dag.ID(n.Need), 0
		}
		n.Released = n.State == dag.Released
	case kindBatch:
		n.Lo, n.Hi, n.Total = dag.ID(r.Lo()), dag.ID(r.Hi()), r.Total()
		n.NumSucceeded, n.NumFailed, n.NumCancelled, n.NumSkipped = r.Succeeded(), r.Failed(), r.Cancelled(), r.Skipped()
		n.Tolerance = dag.Tolerance{Count: r.ToleranceCount(), Percent: r.TolerancePercent()}
	}
	g.region.Put(n)
	g.rows[id] = nodeRow{kind: kind, flags: flags, turn: r.Turn(), priority: r.Priority(), opts: r.Opts(), attempt: r.Attempt(), before: n}
	return id
}

// Leases are those that sessions hold, or may hold, of the jobs of one workflow.
type Leases []fsm.Lease

// isRunning reports whether a node is running. A lease leaves the log only after the end of its attempt is written. Such a
// lease no longer counts: no report will come that could see what happens to the job now.
func (g *graph) isRunning(leased Leases, node int32) bool {
	return slices.ContainsFunc(leased, func(l fsm.Lease) bool { return l.Job.Node == node && g.leaseIsCurrent(l) })
}

func (g *graph) leaseIsCurrent(l fsm.Lease) bool {
	row, known := g.rows[dag.ID(l.Job.Node)]
	return known && row.turn <= l.Turn
}

// markRunning says which of the loaded jobs are running.
func (g *graph) markRunning(leased Leases) {
	for _, l := range leased {
		if n, ok := g.region.Node(dag.ID(l.Job.Node)); ok && n.State == dag.Released && !n.Running && !n.Parked && g.leaseIsCurrent(l) {
			n.Running = true
			g.region.Put(n)
		}
	}
}

// decodeJobOptions decodes a row's options; faulty or absent ones read as none.
func decodeJobOptions(opts []byte) *heddlev1.JobOptions {
	o := &heddlev1.JobOptions{}
	if len(opts) > 0 && proto.Unmarshal(opts, o) != nil {
		return &heddlev1.JobOptions{}
	}
	return o
}
