package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Kinds of rows in which nodes are read.
const (
	rowOpen int16 = iota
	rowFinished
	rowBatch
)

// Bits of batches.flags and workflows.flags that hold the pending dag.Cascade.
const (
	cascadeShift       = 16
	cascadeMask  int32 = 7 << cascadeShift
)

// ruleFlags are the bits of a row's flags that the rules own.
const ruleFlags = tables.FlagChildren | tables.FlagHold | tables.FlagCleanup | tables.FlagOpen | tables.FlagCancelled | tables.FlagReleased |
	tables.FlagWithdrawn | cascadeMask | tables.FlagParked | tables.FlagStopping | tables.FlagFilling

// flagWait is in no row. The queries of nodes add it to the flags of waits.
const flagWait int32 = 1 << 30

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
	g.rows[dag.Root] = nodeRow{kind: rowBatch, flags: flags, priority: g.rootPriority, before: n}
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
		ID: id, Batch: dag.ID(r.Batch()), IsBatch: kind == rowBatch,
		State: dag.State(r.State()), Outcome: dag.Outcome(r.Outcome()),
		Need: r.Need(), Slack: r.Slack(), Join: r.JoinK(), Life: r.Life(), ReleasedBy: dag.ID(r.ReleasedBy()),
		Hi: -1, Wait: r.Flags()&flagWait != 0,
	}
	applyRuleFlags(&n, flags)
	switch kind {
	case rowOpen:
		n.Total = r.Total()
		if n.Parked { // to the rules it is released
			n.State, n.Awaits, n.Need = dag.Released, dag.ID(n.Need), 0
		}
		n.Released = n.State == dag.Released
	case rowBatch:
		n.Lo, n.Hi, n.Total = dag.ID(r.Lo()), dag.ID(r.Hi()), r.Total()
		n.NumSucceeded, n.NumFailed, n.NumCancelled, n.NumSkipped = r.Succeeded(), r.Failed(), r.Cancelled(), r.Skipped()
		n.Tolerance = dag.Tolerance{Count: r.ToleranceCount(), Percent: r.TolerancePercent()}
	}
	g.region.Put(n)
	g.rows[id] = nodeRow{kind: kind, flags: flags, turn: r.Turn(), priority: r.Priority(), opts: r.Opts(), attempt: r.Attempt(), before: n}
	return id
}

// applyRuleFlags reads the bits that the rules own.
func applyRuleFlags(n *dag.Node, flags int32) {
	n.HasChildren = flags&tables.FlagChildren != 0
	n.Hold = flags&tables.FlagHold != 0
	n.Cleanup = flags&tables.FlagCleanup != 0
	n.Open = flags&tables.FlagOpen != 0
	n.Cancelled = flags&tables.FlagCancelled != 0
	n.Released = flags&tables.FlagReleased != 0
	n.Withdrawn = flags&tables.FlagWithdrawn != 0 && n.Outcome == dag.Skipped // a retry by an earlier release leaves the bit
	n.LeftOut = flags&tables.FlagLeftOut != 0 && n.ID != dag.Root
	n.Cascade = dag.Cascade(flags & cascadeMask >> cascadeShift)
	n.Flow = flags&tables.FlagFlow != 0 && !n.IsBatch
	n.Parked, n.Stopping, n.Begun = flags&tables.FlagParked != 0, flags&tables.FlagStopping != 0, flags&tables.FlagBegun != 0
	n.Call, n.Used, n.Filling = flags&tables.FlagCall != 0, flags&tables.FlagUsed != 0, flags&tables.FlagFilling != 0
}

// withRuleFlags writes the bits that the rules own over those of a row. Open jobs
// have no bit for being released: their state says it.
func withRuleFlags(n *dag.Node, row int32) int32 {
	flags := row&^ruleFlags | create.NodeFlags(n) | int32(n.Cascade)<<cascadeShift
	if n.Cancelled {
		flags |= tables.FlagCancelled
	}
	if n.LeftOut {
		flags |= tables.FlagLeftOut
	} else if n.ID != dag.Root {
		flags &^= tables.FlagLeftOut
	}
	if n.Withdrawn {
		flags |= tables.FlagWithdrawn
	}
	if n.Released && (n.IsBatch || n.State == dag.Ended) {
		flags |= tables.FlagReleased
	}
	if n.Flow || n.Call {
		flags = withFlowFlags(n, flags)
	}
	return flags
}

// withFlowFlags adds the bits of flows and their calls.
func withFlowFlags(n *dag.Node, flags int32) int32 {
	set := func(bit int32, is bool) {
		if is {
			flags |= bit
		}
	}
	set(tables.FlagParked, n.Parked)
	set(tables.FlagStopping, n.Stopping)
	set(tables.FlagBegun, n.Begun)
	set(tables.FlagCall, n.Call)
	set(tables.FlagUsed, n.Used)
	set(tables.FlagFilling, n.Filling)
	if !n.Stopping {
		flags &^= tables.FlagOverdue
	}
	return flags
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

// decide has the rules decide the events of every graph, and loads what they
// ask for until nothing is missing. leased, if given, tells which jobs of a
// workflow are leased; it is asked once. Errors are those of the graph of that id.
func (graphs *graphSet) decide(ctx context.Context, tx *pipelinedTx, leased func(uid.Workflow) (Leases, error)) (map[uid.Workflow]error, error) {
	refused := map[uid.Workflow]error{}
	running := map[uid.Workflow]Leases{}
	for round := 0; ; round++ {
		var load missing
		for _, g := range graphs.sorted() {
			if g.decided || len(g.events) == 0 {
				continue
			}
			if leased != nil {
				if _, told := running[g.id]; !told {
					leases, err := leased(g.id)
					if err != nil {
						return nil, fmt.Errorf("workflow %s: which jobs run: %w", g.id, err)
					}
					running[g.id] = leases
				}
				g.markRunning(running[g.id])
			}
			if g.isRefusal() {
				refused[g.id] = errNothingToChange
				g.decided = true
				continue
			}
			decision, err := g.region.Decide(g.events...)
			switch {
			case err != nil:
				refused[g.id] = toModelError(g.id, err)
				g.decided = true
			case decision.Missing.Empty():
				g.decision, g.decided = decision, true
			default:
				load.add(g, decision.Missing)
			}
		}
		if len(load.graphs) == 0 {
			return refused, nil
		}
		if round == maxDecideLoads {
			return nil, fmt.Errorf("workflow %s: the rules ask for more after %d rounds", load.graphs[0].g.id, round)
		}
		lacking, err := graphs.loadMissing(ctx, tx, &load)
		if err != nil {
			return nil, err
		}
		for id, err := range lacking {
			refused[id] = err
			graphs.byID[id].decided = true
		}
	}
}

// maxDecideLoads bounds how often the rules may ask for more: a graph can be as
// deep as it has nodes, but each round answers all that was asked.
const maxDecideLoads = 100_000

// isCallersFault tells errors that are the caller's fault from the database's.
func isCallersFault(err error) bool {
	return errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrRefused) || errors.Is(err, model.ErrNotFound)
}

// toModelError gives what the rules refuse the words of the model.
func toModelError(id uid.Workflow, err error) error {
	var cycle *dag.CycleError
	switch {
	case errors.Is(err, dag.ErrInvalid), errors.As(err, &cycle):
		return create.InWords(model.ErrInvalid, err)
	case errors.Is(err, dag.ErrRefused):
		return create.InWords(model.ErrRefused, err)
	}
	return fmt.Errorf("workflow %s: %w", id, err)
}

// missing is what several graphs lack, as the arguments of the queries.
type missing struct {
	graphs []missingOf

	nodeIDs          []uid.Workflow
	nodes            []int32
	outIDs, inIDs    []uid.Workflow
	outs, ins        []int32
	memberIDs        []uid.Workflow
	members, los, hi []int32
	troubled         []bool
	calls            db.CallNodesParams
}

type missingOf struct {
	g *graph
	m dag.Missing
}

func (l *missing) add(g *graph, m dag.Missing) {
	l.graphs = append(l.graphs, missingOf{g, m})
	for _, id := range m.Nodes {
		l.node(g, id)
	}
	for _, id := range m.Out {
		l.outIDs, l.outs = append(l.outIDs, g.id), append(l.outs, int32(id))
	}
	for _, id := range m.In {
		l.inIDs, l.ins = append(l.inIDs, g.id), append(l.ins, int32(id))
	}
	for _, id := range m.Members {
		l.batch(g, id, false)
	}
	for _, id := range m.Troubled {
		l.batch(g, id, true)
	}
}

func (l *missing) node(g *graph, id dag.ID) {
	l.nodeIDs, l.nodes = append(l.nodeIDs, g.id), append(l.nodes, int32(id))
}

func (l *missing) batch(g *graph, id dag.ID, troubled bool) {
	n, _ := g.region.Node(id)
	if p := &l.calls; n.Flow {
		p.Ids, p.Flows, p.Troubled = append(p.Ids, g.id), append(p.Flows, int32(id)), append(p.Troubled, troubled)
		return
	}
	l.memberIDs, l.members = append(l.memberIDs, g.id), append(l.members, int32(id))
	l.los, l.hi = append(l.los, int32(n.Lo)), append(l.hi, int32(n.Hi))
	l.troubled = append(l.troubled, troubled)
}

// loadMissing reads what is missing: edges and members first, then the nodes at their
// other ends that are not known yet. It answers with the graphs that lack a
// node that was asked for.
func (graphs *graphSet) loadMissing(ctx context.Context, tx *pipelinedTx, l *missing) (map[uid.Workflow]error, error) {
	type end struct {
		id   uid.Workflow
		node dag.ID
	}
	out, in, member := map[end][]dag.Edge{}, map[end][]dag.Edge{}, map[end][]dag.ID{}
	var ends []end
	if len(l.outs) > 0 {
		queueQuery(tx, tables.OfOneDay(db.EdgesOutQuery, l.outIDs), l.outIDs, l.outs).forEach(func(r db.EdgeView) {
			e := edgeOf(r)
			parent := end{r.WorkflowID(), e.Parent}
			out[parent] = append(out[parent], e)
			ends = append(ends, end{r.WorkflowID(), e.Child})
		})
	}
	if len(l.ins) > 0 {
		queueQuery(tx, tables.OfOneDay(db.EdgesInQuery, l.inIDs), l.inIDs, l.ins).forEach(func(r db.EdgeView) {
			e := edgeOf(r)
			child := end{r.WorkflowID(), e.Child}
			in[child] = append(in[child], e)
			ends = append(ends, end{r.WorkflowID(), e.Parent})
		})
	}
	putMember := func(r db.NodeView) {
		id := graphs.get(r.WorkflowID()).putNode(r)
		batch := end{r.WorkflowID(), dag.ID(r.Batch())}
		member[batch] = append(member[batch], id)
	}
	if p := &l.calls; len(p.Ids) > 0 {
		queueQuery(tx, tables.OfOneDay(db.CallNodesQuery, p.Ids), p.Ids, p.Flows, p.Troubled).forEach(putMember)
	}
	if len(l.members) > 0 {
		for _, m := range l.graphs {
			m.g.readAdditions(tx)
		}
		queueQuery(tx, tables.OfOneDay(db.MembersOfQuery, l.memberIDs), l.memberIDs, l.members, l.los, l.hi, l.troubled).forEach(putMember)
	}
	if len(l.nodes) > 0 {
		queueQuery(tx, tables.OfOneDay(db.NodesByNumberQuery, l.nodeIDs), l.nodeIDs, l.nodes).forEach(graphs.putNode)
	}
	if err := tx.send(ctx); err != nil {
		return nil, err
	}
	lacking := map[uid.Workflow]error{}
	for _, m := range l.graphs {
		for _, id := range m.m.Nodes {
			if _, found := m.g.rows[id]; !found {
				lacking[m.g.id] = fmt.Errorf("%w: node %d of workflow %s", model.ErrNotFound, id, m.g.id)
			}
		}
		for _, id := range m.m.Out {
			m.g.region.PutOut(id, out[end{m.g.id, id}])
		}
		for _, id := range m.m.In {
			m.g.region.PutIn(id, in[end{m.g.id, id}])
		}
		for _, id := range m.m.Members {
			m.g.region.PutMembers(id, m.g.withoutAdded(slices.Clone(member[end{m.g.id, id}])))
		}
		for _, id := range m.m.Troubled {
			m.g.region.PutTroubled(id, member[end{m.g.id, id}])
		}
	}
	var rest missing
	asked := map[end]bool{}
	for _, e := range ends {
		g := graphs.get(e.id)
		if _, known := g.rows[e.node]; !known && !asked[e] {
			asked[e] = true
			rest.node(g, e.node)
		}
	}
	if len(rest.nodes) > 0 {
		queueQuery(tx, tables.OfOneDay(db.NodesByNumberQuery, rest.nodeIDs), rest.nodeIDs, rest.nodes).forEach(graphs.putNode)
	}
	return lacking, tx.send(ctx)
}

// edgeOf reads a row of the queries of edges.
func edgeOf(r db.EdgeView) dag.Edge {
	return dag.Edge{Parent: dag.ID(r.Parent()), Child: dag.ID(r.Child()), On: dag.Outcome(r.OnSet())}
}

// decodeJobOptions decodes a row's options; faulty or absent ones read as none.
func decodeJobOptions(opts []byte) *heddlev1.JobOptions {
	o := &heddlev1.JobOptions{}
	if len(opts) > 0 && proto.Unmarshal(opts, o) != nil {
		return &heddlev1.JobOptions{}
	}
	return o
}
