package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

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
