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
	defaultCascadeChunk = 10_000
	maxCascadesPerTx    = 1_000
)

// AdvanceCascades hands the cascade that waits longest down to the next members of its
// batch, and with it those behind it of the same workflow whose members fit into
// the step. leased tells which jobs of a workflow a session holds, or may hold:
// they are told of a cancel instead of ended. If it cannot tell, nothing is
// done. more says that cascades are left.
func (s *Store) AdvanceCascades(ctx context.Context, reign model.Reign, leased func(uid.Workflow) (Leases, error)) (effects model.Effects, more bool, err error) {
	oldest, err := s.flushQueries.OldestCascades(ctx, maxCascadesPerTx)
	if err == nil && len(oldest) == 0 {
		return effects, false, nil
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
		effects, _, err = s.advanceCascadesOf(ctx, reign, id, nodes, leased)
	}
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("step of a cascade: %w", err)
	}
	return effects, true, nil
}

// cascadeStep is what a transaction does of one cascade.
type cascadeStep struct {
	node    dag.ID
	cursor  int32
	members []dag.ID
	last    bool
}

// advanceCascadesOf takes a step with the first of these batches of a workflow, and with as
// many of the others as its bound allows, and answers which these are.
func (s *Store) advanceCascadesOf(ctx context.Context, reign model.Reign, id uid.Workflow, nodes []int32, leased func(uid.Workflow) (Leases, error)) (effects model.Effects, stepped []dag.ID, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return effects, nil, err
	}
	defer tx.close()
	graphs := s.newGraphSet()
	graphs.queueLocks(tx, []uid.Workflow{id})
	cursors := map[dag.ID]int32{}
	queueQuery(tx, db.CascadesQuery, id, nodes).forEach(func(r db.CascadesView) { cursors[dag.ID(r.Node())] = r.Cursor() })
	queueQuery(tx, db.BatchesUpQuery, slices.Repeat([]uid.Workflow{id}, len(nodes)), nodes).forEach(graphs.putNode)
	if err := tx.send(ctx); err != nil {
		return effects, nil, err
	}
	g := graphs.get(id)
	steps, leftovers := g.cascadeSteps(nodes, cursors, s.cascadeChunkSize())
	if len(leftovers) > 0 {
		tx.queue(db.DropCascadesSQL, slices.Repeat([]uid.Workflow{id}, len(leftovers)), leftovers)
	}
	if err := s.loadCascadeMembers(ctx, tx, g, steps); err != nil {
		return effects, nil, err
	}
	for _, c := range steps {
		stepped = append(stepped, c.node)
		g.events = append(g.events, dag.Event{Kind: dag.Step, Node: c.node, Members: c.members, Last: c.last})
	}
	refused, err := graphs.decide(ctx, tx, leased)
	if err == nil {
		err = refused[id]
	}
	if err != nil {
		return effects, nil, err
	}
	writer := &decisionWriter{}
	writer.addDecision(g)
	for _, c := range steps {
		if !c.last {
			tx.queue(db.MoveCascadeSQL, int32(c.members[len(c.members)-1])+1, id, int32(c.node))
		}
	}
	writer.queue(tx)
	if err := tx.commit(ctx); err != nil {
		return effects, nil, err
	}
	return writer.effects.build(), stepped, nil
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
		for up := batch.Batch; up != dag.NoBatch; up = g.rows[up].before.Batch {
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

// loadCascadeMembers reads the next members of the batches of steps.
func (s *Store) loadCascadeMembers(ctx context.Context, tx *pipelinedTx, g *graph, steps []*cascadeStep) error {
	chunk := s.cascadeChunkSize()
	for _, c := range steps {
		batch, _ := g.region.Node(c.node)
		queueQuery(tx, db.OpenMembersQuery, g.id, c.cursor, int32(batch.Hi), int32(c.node), chunk+1).forEach(func(r db.OpenMembersView) { c.members = append(c.members, dag.ID(r.Node())) })
	}
	if err := tx.send(ctx); err != nil {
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
		queueQuery(tx, db.NodesByNumberQuery, slices.Repeat([]uid.Workflow{g.id}, len(nodes)), nodes).forEach(func(r db.NodeView) { g.putNode(r) })
	}
	return tx.send(ctx)
}

func (s *Store) cascadeChunkSize() int32 {
	if s.cascadeChunk > 0 {
		return s.cascadeChunk
	}
	return defaultCascadeChunk
}
