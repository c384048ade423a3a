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

// A large batch does not start, skip or cancel all its members in one transaction. It stores a cascade, with a cursor,
// and the leader advances that by one chunk of members at a time.

const (
	// maxCascadesPerTx is how many cascades of one workflow may share a transaction, if they have few members left.
	maxCascadesPerTx = 1_000
)

// cancelCascades are the values of cascades.kind during which no job of the workflow is dispatched.
var cancelCascades = []int16{int16(dag.CascadeCancel), int16(dag.CascadeForceCancel)}

// Cancelling returns the workflows in which chunks are cancelling or otherwise withdrawing jobs; see withdrawsJobs.
func (s *Store) Cancelling(ctx context.Context) ([]uid.Workflow, error) {
	return s.urgentQueries.WorkflowsWithCascades(ctx, cancelCascades)
}

// AdvanceCascades advances the cascade that has waited longest by one chunk. If there is room in the chunk, it also advances the
// cascades of the same workflow that come next. more is true if there was a cascade, so the caller should call again.
//
// leasesOf returns the leases of a workflow: a job that has one is asked to cancel, and not ended at once. If leasesOf
// fails, nothing changes. It is not called for a chunk that only starts blocked jobs, and needs no further rows.
func (s *Store) AdvanceCascades(ctx context.Context, reign model.Reign, leasesOf func(uid.Workflow) (Leases, error)) (effects model.Effects, more bool, err error) {
	oldest, err := s.urgentQueries.OldestCascades(ctx, maxCascadesPerTx)
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("step of a cascade: %w", err)
	}
	if len(oldest) == 0 {
		return model.Effects{}, false, nil
	}
	id := oldest[0].WorkflowID
	var batches []int32
	for _, cascade := range oldest {
		if cascade.WorkflowID != id {
			break
		}
		batches = append(batches, cascade.Node)
	}
	effects, _, err = s.advanceCascadesOf(ctx, reign, id, batches, leasesOf)
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("step of a cascade: %w", err)
	}
	return effects, true, nil
}

// cascadeChunk is the part of one cascade that a transaction carries out.
type cascadeChunk struct {
	batch    dag.ID
	cursor   int32    // the number from which members are read
	members  []dag.ID // those that this chunk reaches
	isLast   bool
	isReset  bool     // the chunk advances the pending reset of the batch, and not its cascade
	replaced []dag.ID // the members that such a chunk drops
	next     dag.ID   // where the chunk after it begins
}

// advanceCascadesOf advances the cascades of some batches of a workflow in one transaction: the first one, and those
// of the others that fit. It returns the batches whose cascades it has advanced.
func (s *Store) advanceCascadesOf(ctx context.Context, reign model.Reign, id uid.Workflow, batches []int32, leasesOf func(uid.Workflow) (Leases, error)) (effects model.Effects, advanced []dag.ID, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return effects, nil, err
	}
	defer tx.close()
	graphs := s.newGraphSet()
	graphs.queueLocks(tx, []uid.Workflow{id})
	cursors := map[dag.ID]int32{}
	queueQuery(tx, db.CascadesQuery, id, batches).forEach(func(row db.CascadesView) {
		cursors[dag.ID(row.Node())] = row.Cursor()
	})
	graphs.queueBatchReads(tx, nodeList{ids: repeatID(id, len(batches)), nodes: batches})
	if err := tx.send(ctx); err != nil {
		return effects, nil, err
	}

	g := graphs.get(id)
	chunks, obsolete := g.chooseCascades(batches, cursors, s.thresholds.CascadeChunk)
	if len(obsolete) > 0 {
		tx.queue(db.DropCascadesSQL, repeatID(id, len(obsolete)), obsolete)
	}
	if err := s.loadCascadeMembers(ctx, tx, g, chunks); err != nil {
		return effects, nil, err
	}
	for _, chunk := range chunks {
		advanced = append(advanced, chunk.batch)
		event := dag.Event{Kind: dag.Step, Node: chunk.batch, Members: chunk.members, Last: chunk.isLast}
		if chunk.isReset {
			event.Kind, event.Replaced, event.Next = dag.ResetStep, chunk.replaced, chunk.next
		}
		g.events = append(g.events, event)
	}
	// Asking for the leases keeps the run's jobs from starting. If this try needs no further rows, the graph is decided without them.
	if g.startsOnlyBlockedJobs(chunks) {
		if refusal := g.tryDecide(&loadRequest{}); refusal != nil {
			return effects, nil, refusal
		}
	}
	if err := graphs.decideOne(ctx, tx, id, leasesOf); err != nil {
		return effects, nil, err
	}

	writer := &decisionWriter{}
	writer.addDecision(g)
	for _, chunk := range chunks {
		switch {
		case chunk.isReset: // its cursor is in the batch, but it has to wait behind the others too
			tx.queue(db.MoveCascadeSQL, chunk.cursor, id, int32(chunk.batch))
		case !chunk.isLast:
			nextCursor := int32(chunk.members[len(chunk.members)-1]) + 1
			tx.queue(db.MoveCascadeSQL, nextCursor, id, int32(chunk.batch))
		}
	}
	writer.queue(tx)
	g.queueWaitCleanup(tx)
	if err := tx.commit(ctx); err != nil {
		return effects, nil, err
	}
	return writer.effects.build(), advanced, nil
}

// startsOnlyBlockedJobs reports whether all chunks start their batches, and none of the loaded jobs can have a lease.
func (g *graph) startsOnlyBlockedJobs(chunks []*cascadeChunk) bool {
	for _, chunk := range chunks {
		if chunk.isReset || g.rows[chunk.batch].before.Cascade != dag.CascadeStart {
			return false
		}
	}
	for _, row := range g.rows {
		if !row.before.IsBatch && row.before.State == dag.Released {
			return false
		}
	}
	return len(chunks) > 0
}

// chooseCascades chooses the cascades that one transaction advances. The first is always chosen, and the others as long
// as all their open members fit into maxMembers. Two cascades whose batches lie one inside the other are never chosen
// together, because advancing the outer one may restart the inner one.
//
// It also returns the batches that have a row in cascades, although their flags say that they have no cascade.
func (g *graph) chooseCascades(batches []int32, cursors map[dag.ID]int32, maxMembers int32) (chunks []*cascadeChunk, obsolete []int32) {
	membersLeft := maxMembers
	containsFirst := map[dag.ID]bool{}
	for _, number := range batches {
		id := dag.ID(number)
		cursor, pending := cursors[id]
		if !pending { // it was completed before this transaction got the lock
			continue
		}
		batch, loaded := g.region.Node(id)
		if !loaded || !hasSteps(&batch) {
			obsolete = append(obsolete, number)
			continue
		}
		isFirst := len(chunks) == 0
		insideOther := false
		for outer := batch.Batch; outer != dag.NoBatch; outer = g.rows[outer].before.Batch {
			if isFirst {
				containsFirst[outer] = true
			}
			if _, outerPending := cursors[outer]; outerPending {
				insideOther = true
			}
		}
		openMembers := batch.Total - batch.NumSucceeded - batch.NumFailed - batch.NumCancelled - batch.NumSkipped
		if batch.Cascade == dag.CascadeResume {
			openMembers += batch.NumStopped
		}
		if batch.NeedsResetStep() {
			openMembers = batch.Total
		}
		if !isFirst && (openMembers > membersLeft || insideOther || containsFirst[id]) {
			continue
		}
		membersLeft -= openMembers
		chunks = append(chunks, &cascadeChunk{batch: id, cursor: cursor, isReset: batch.NeedsResetStep()})
	}
	return chunks, obsolete
}

// loadCascadeMembers finds the members of each chunk, and loads them into the graph.
func (s *Store) loadCascadeMembers(ctx context.Context, tx *pipelinedTx, g *graph, chunks []*cascadeChunk) error {
	size := s.thresholds.CascadeChunk
	for _, chunk := range chunks {
		batch, _ := g.region.Node(chunk.batch)
		if chunk.isReset {
			if err := g.findMembersToReset(ctx, tx, chunk, size); err != nil {
				return err
			}
			continue
		}
		limit := size + 1 // one more shows whether this is the last chunk
		query := db.OpenMembersQuery
		if batch.Cascade == dag.CascadeResume {
			query = db.OpenOrStoppedMembersQuery
		}
		queueQuery(tx, query, g.id, chunk.cursor, int32(batch.Hi), int32(chunk.batch), limit).forEach(func(row db.OpenMembersView) {
			chunk.members = append(chunk.members, dag.ID(row.Node()))
		})
	}
	if err := tx.send(ctx); err != nil {
		return err
	}
	var members []int32
	for _, chunk := range chunks {
		if !chunk.isReset {
			chunk.isLast = len(chunk.members) <= int(size)
			chunk.members = chunk.members[:min(len(chunk.members), int(size))]
		}
		for _, member := range chunk.members {
			members = append(members, int32(member))
		}
	}
	if len(members) > 0 {
		queueQuery(tx, db.NodesByNumberQuery, repeatID(g.id, len(members)), members).forEach(func(row db.NodeView) { g.putNode(row) })
	}
	return tx.send(ctx)
}

// repeatID returns the argument "ids" of a statement whose n nodes all belong to one workflow.
func repeatID(id uid.Workflow, n int) []uid.Workflow { return slices.Repeat([]uid.Workflow{id}, n) }
