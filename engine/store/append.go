package store

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// jobAdditionKeyPrefix begins the stored keys of what jobs have added: see queries/additions.sql.
const jobAdditionKeyPrefix = "\x1f"

// AppendRequest adds nodes to a workflow.
type AppendRequest struct {
	// Reign, if the leader appends: the transaction is fenced with it.
	Reign *model.Reign
	ID    uid.Workflow
	// Batch takes the new nodes whose Container is not a new node. A lone
	// job's is 0, or -1.
	Batch dag.ID
	// Chunk is the graph: containers and edge ends below 0 are its own nodes,
	// -1 the first; edge parents from 0 on are existing nodes.
	Chunk model.Chunk
	// Key makes the append repeatable: a second one of the same key adds
	// nothing and answers with the nodes of the first. Each job has keys of its
	// own. Empty: none.
	Key string
	// Lease of the job of this workflow that appends while it runs; it must
	// still hold, else model.ErrStale. Nil: from outside.
	Lease *fsm.Lease
}

// Append adds nodes to a batch of a workflow and answers with the number of
// the first, how many there are, and whether this call has added them. It
// locks the workflow, or the lone job, before it looks at anything: parents
// that end meanwhile do so before or after, never in between (C8).
func (s *Store) Append(ctx context.Context, req AppendRequest) (first dag.ID, n int32, created bool, effects model.Effects, err error) {
	fail := func(err error) (dag.ID, int32, bool, model.Effects, error) {
		return 0, 0, false, model.Effects{}, fmt.Errorf("append to workflow %s: %w", req.ID, err)
	}
	if err := tables.CheckText("key", req.Key, tables.MaxNameBytes); err != nil {
		return fail(err)
	}
	if strings.HasPrefix(req.Key, jobAdditionKeyPrefix) {
		return fail(tables.Invalid("key %q begins with a control character that the engine uses; choose another key", req.Key))
	}
	if err := s.prepareChunk(ctx, &req.Chunk); err != nil {
		return fail(err)
	}
	now, err := s.clock.Now(ctx)
	if err != nil {
		return fail(err)
	}
	batch := max(req.Batch, dag.Root)
	tx, graphs, lone, err := s.beginWithLock(ctx, req.Reign, req.ID)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	reads := s.queueAppendReads(tx, graphs, &req, batch, lone == nil)
	if err := tx.send(ctx); err != nil {
		return fail(err)
	}
	g := graphs.get(req.ID)
	_, found := g.rows[batch]
	switch {
	case req.Lease != nil && !reads.leased(g, req.Lease):
		return fail(fmt.Errorf("%w: %s", model.ErrStale, req.Lease.Job))
	case reads.earlierCount > 0:
		return reads.earlierFirst, reads.earlierCount, false, model.Effects{}, nil
	case g.isTopLevelFlow(1) && batch == dag.Root:
		return fail(fmt.Errorf("%w: the run is a flow, and only its function can add nodes to it; post it a message", model.ErrRefused))
	case !found:
		return fail(fmt.Errorf("%w: batch %d", model.ErrNotFound, batch))
	}
	if lone != nil {
		reads.takenNames = append(reads.takenNames, lone.name)
	}
	event, err := g.planAppend(s, now, batch, &req.Chunk, reads.takenNames)
	if err != nil {
		return fail(err)
	}
	g.stampKeys(&event, g.appendScope(&req).Nodes(keyNodes(&req.Chunk)))
	if l := req.Lease; l != nil && g.rows[dag.ID(l.Job.Node)].before.Batch == batch {
		event = g.asAddedByJob(dag.ID(l.Job.Node), lone != nil, false, event)
	}
	if lone != nil {
		g.addition.promoted = lone
		g.rootImplied = false
	}
	g.events = []dag.Event{event}
	refused, err := graphs.decide(ctx, tx, nil)
	if err == nil {
		err = refused[req.ID]
	}
	if err == nil {
		refused, err = rejoinSchedules(ctx, tx, g)
		err = cmp.Or(err, refused[req.ID])
	}
	if err != nil {
		return fail(err)
	}
	first, n = event.New[0].ID, int32(len(event.New))
	writer := &decisionWriter{}
	writer.addDecision(g)
	if err := g.addition.queueInserts(tx, g); err != nil {
		return fail(err)
	}
	writer.queue(tx)
	switch {
	case req.Key == "":
	case req.Lease != nil:
		tx.queue(db.PutAdditionOfJobSQL, req.ID, req.Lease.Job.Node, req.Key, int32(first), n)
	default:
		tx.queue(db.PutAppendKeySQL, req.ID, req.Key, int32(first), n)
	}
	if req.Lease == nil { // what running jobs add, they are the authors of
		tx.queue(db.AddAuditSQL, req.ID, int32(first), "append", fmt.Sprintf(tables.AppendNoteFormat, n), access.From(ctx).Name)
	}
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return first, n, true, writer.effects.build(), nil
}

// appendReads is what an append finds behind the lock.
type appendReads struct {
	earlierFirst dag.ID // of an append of the same key
	earlierCount int32
	takenNames   []string
}

// queueAppendReads queues what an append has to know: whether its key is taken, what
// its batch lies in, which of its names are taken, and the job that appends.
func (s *Store) queueAppendReads(tx *pipelinedTx, graphs *graphSet, req *AppendRequest, batch dag.ID, hasWorkflowRow bool) *appendReads {
	reads := &appendReads{}
	taken := func(r db.NodeRangeView) { reads.earlierFirst, reads.earlierCount = dag.ID(r.FirstNode()), r.Nodes() }
	switch {
	case req.Key == "":
	case req.Lease != nil:
		queueQuery(tx, db.AdditionOfJobQuery, req.ID, req.Lease.Job.Node, req.Key).forEach(taken)
		graphs.queueEarlierGraphsRead(tx, jobList{ids: []uid.Workflow{req.ID}, nodes: []int32{req.Lease.Job.Node}})
	default:
		queueQuery(tx, db.AppendOfKeyQuery, req.ID, req.Key).forEach(taken)
	}
	if !hasWorkflowRow {
		return reads
	}
	graphs.get(req.ID).queueHeadersRead(tx)
	graphs.get(req.ID).queueLeftOutRead(tx, &req.Chunk)
	if batch != dag.Root {
		queueQuery(tx, db.NodesByNumberQuery, []uid.Workflow{req.ID}, []int32{int32(batch)}).forEach(graphs.putNode) // it may be a flow
		queueQuery(tx, db.BatchesUpQuery, []uid.Workflow{req.ID}, []int32{int32(batch)}).forEach(graphs.putNode)
	}
	if names := topLevelNames(&req.Chunk); len(names) > 0 {
		queueQuery(tx, db.TakenNamesQuery, req.ID, int32(batch), names).forEach(func(r db.TakenNamesView) { reads.takenNames = append(reads.takenNames, r.Name()) })
	}
	if req.Lease != nil {
		queueQuery(tx, db.NodesByNumberQuery, []uid.Workflow{req.ID}, []int32{req.Lease.Job.Node}).forEach(graphs.putNode)
	}
	return reads
}

// leased tells whether the lease under which the append comes still holds.
func (l *appendReads) leased(g *graph, lease *fsm.Lease) bool {
	row, ok := g.rows[dag.ID(lease.Job.Node)]
	return ok && lease.Job.Workflow == g.id && row.kind == kindOpenJob && row.turn == lease.Turn && row.before.State == dag.Released
}
