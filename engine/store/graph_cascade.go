package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// One step of a cascade reaches cascadeChunk members of batches: a transaction of
// some 60 ms. The cascades of many small batches of one workflow, at most
// cascadesAtOnce, take a step together.
const (
	cascadeChunk   = 10_000
	cascadesAtOnce = 1_000
)

// AdvanceCascades hands the cascade that waits longest down to the next members of its
// batch, and with it those behind it of the same workflow whose members fit into
// the step. leased tells which jobs of a workflow a session holds, or may hold:
// they are told of a cancel instead of ended. If it cannot tell, nothing is
// done. more says that cascades are left.
func (s *Store) AdvanceCascades(ctx context.Context, reign model.Reign, leased func(uid.Workflow) (Leases, error)) (eff model.Effects, more bool, err error) {
	oldest, err := s.fdb.OldestCascades(ctx, cascadesAtOnce)
	if err == nil && len(oldest) == 0 {
		return eff, false, nil
	}
	if err == nil {
		id := oldest[0].WorkflowID
		var nodes []int32
		for _, c := range oldest {
			if c.WorkflowID != id {
				break
			}
			nodes = append(nodes, c.Node)
		}
		eff, _, err = s.step(ctx, reign, id, nodes, leased)
	}
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("step of a cascade: %w", err)
	}
	return eff, true, nil
}

// cascadeStep is what a transaction does of one cascade.
type cascadeStep struct {
	node    dag.ID
	cursor  int32
	members []dag.ID
	last    bool
}

// step takes a step with the first of these batches of a workflow, and with as
// many of the others as its bound allows, and answers which these are.
func (s *Store) step(ctx context.Context, reign model.Reign, id uid.Workflow, nodes []int32, leased func(uid.Workflow) (Leases, error)) (eff model.Effects, stepped []dag.ID, err error) {
	w, err := s.begin(ctx, &reign)
	if err != nil {
		return eff, nil, err
	}
	defer w.end()
	gs := s.newGraphs()
	gs.lock(w, []uid.Workflow{id})
	cursors := map[dag.ID]int32{}
	queueQuery(w, db.CascadesQuery, id, nodes).forEach(func(r db.CascadesView) { cursors[dag.ID(r.Node())] = r.Cursor() })
	queueQuery(w, db.BatchesUpQuery, slices.Repeat([]uid.Workflow{id}, len(nodes)), nodes).forEach(gs.put)
	if err := w.send(ctx); err != nil {
		return eff, nil, err
	}
	g := gs.get(id)
	steps, leftovers := g.cascadeSteps(nodes, cursors, s.cascadeChunkOr())
	if len(leftovers) > 0 {
		w.queue(db.DropCascadesSQL, slices.Repeat([]uid.Workflow{id}, len(leftovers)), leftovers)
	}
	if err := s.loadSteps(ctx, w, g, steps); err != nil {
		return eff, nil, err
	}
	for _, c := range steps {
		stepped = append(stepped, c.node)
		g.events = append(g.events, dag.Event{Kind: dag.Step, Node: c.node, Members: c.members, Last: c.last})
	}
	refused, err := gs.decide(ctx, w, leased)
	if err == nil {
		err = refused[id]
	}
	if err != nil {
		return eff, nil, err
	}
	wr := &writer{}
	wr.add(g)
	for _, c := range steps {
		if !c.last {
			w.queue(db.MoveCascadeSQL, int32(c.members[len(c.members)-1])+1, id, int32(c.node))
		}
	}
	wr.queue(w)
	if err := w.commit(ctx); err != nil {
		return eff, nil, err
	}
	return wr.eff.list(), stepped, nil
}

// cascadeSteps chooses the cascades of a step, the first one anyway. One that
// lies in another's batch waits: a step of the outer one may begin it anew. What
// no batch knows of any more is a leftover.
func (g *graph) cascadeSteps(nodes []int32, cursors map[dag.ID]int32, room int32) (steps []*cascadeStep, leftovers []int32) {
	around := map[dag.ID]bool{} // the batches around the first
	for _, node := range nodes {
		id := dag.ID(node)
		cursor, pending := cursors[id]
		batch, ok := g.region.Node(id)
		switch {
		case !pending:
			continue
		case !ok || batch.Cascade == dag.NoCascade:
			leftovers = append(leftovers, node)
			continue
		}
		open := batch.Total - batch.NumSucceeded - batch.NumFailed - batch.NumCancelled - batch.NumSkipped
		within := false
		for up := batch.Batch; up != dag.NoBatch; up = g.rows[up].was.Batch {
			if len(steps) == 0 {
				around[up] = true
			}
			_, waits := cursors[up]
			within = within || waits
		}
		if len(steps) > 0 && (open > room || within || around[id]) {
			continue
		}
		room -= open
		steps = append(steps, &cascadeStep{node: id, cursor: cursor})
	}
	return steps, leftovers
}

// loadSteps reads the next members of the batches of steps.
func (s *Store) loadSteps(ctx context.Context, w *pipelinedTx, g *graph, steps []*cascadeStep) error {
	chunk := s.cascadeChunkOr()
	for _, c := range steps {
		batch, _ := g.region.Node(c.node)
		queueQuery(w, db.OpenMembersQuery, g.id, c.cursor, int32(batch.Hi), int32(c.node), chunk+1).forEach(func(r db.OpenMembersView) { c.members = append(c.members, dag.ID(r.Node())) })
	}
	if err := w.send(ctx); err != nil {
		return err
	}
	var nodes []int32
	for _, c := range steps {
		c.last = len(c.members) <= int(chunk)
		if !c.last {
			c.members = c.members[:chunk]
		}
		for _, m := range c.members {
			nodes = append(nodes, int32(m))
		}
	}
	if len(nodes) > 0 {
		queueQuery(w, db.NodesByNumberQuery, slices.Repeat([]uid.Workflow{g.id}, len(nodes)), nodes).forEach(func(r db.NodeView) { g.putNode(r) })
	}
	return w.send(ctx)
}

func (s *Store) cascadeChunkOr() int32 {
	if s.cascadeChunk > 0 {
		return s.cascadeChunk
	}
	return cascadeChunk
}
