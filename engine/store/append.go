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

// jobAdditionKeyPrefix begins the keys under which append_keys stores what jobs have added, so the key of a caller must
// not begin with it. See queries/additions.sql.
const jobAdditionKeyPrefix = "\x1f"

// AppendRequest asks to add nodes to a workflow.
type AppendRequest struct {
	// Reign is set if the leader appends. The transaction then begins with the fence.
	Reign *model.Reign
	ID    uid.Workflow
	// Batch gets the new nodes whose Container is not a new node. For a lone job, it is 0 or -1.
	Batch dag.ID
	// Chunk has the new nodes and edges. In containers and edges, a negative number refers to a node of the chunk,
	// and -1 is its first. The parent of an edge may also be an existing node, whose number is 0 or more.
	Chunk model.Chunk
	// Key makes the append safe to repeat: a second one with the same key adds nothing, and returns the nodes of the
	// first. Each job has keys of its own. If empty, every call adds nodes.
	Key string
	// Lease is set if a running job of this workflow appends, and is nil for any other caller.
	// If the lease is no longer valid, the append fails with model.ErrStale.
	Lease *fsm.Lease
}

// Append adds nodes to a batch of a workflow. It returns the number of the first new node, how many the chunk has, and
// whether this call has added them. It locks the workflow or lone job before it reads anything, so a parent of a new
// node ends either before the append or after it (C8).
func (s *Store) Append(ctx context.Context, req AppendRequest) (first dag.ID, n int32, created bool, effects model.Effects, err error) {
	fail := func(err error) (dag.ID, int32, bool, model.Effects, error) {
		return 0, 0, false, model.Effects{}, fmt.Errorf("append to workflow %s: %w", req.ID, err)
	}
	if err := checkAppendKey(req.Key); err != nil {
		return fail(err)
	}
	if err := s.prepareChunk(ctx, &req.Chunk); err != nil {
		return fail(err)
	}
	now, err := s.clock.Now(ctx)
	if err != nil {
		return fail(err)
	}
	batch := max(req.Batch, dag.Root)
	upload, err := s.checkUpload(ctx, req.ID, batch, &req.Chunk)
	if err != nil {
		return fail(err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, req.Reign, req.ID)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	g := graphs.get(req.ID)
	reads := queueAppendReads(tx, graphs, &req, batch)
	if err := tx.send(ctx); err != nil {
		return fail(err)
	}
	_, batchExists := g.rows[batch]
	switch {
	case req.Lease != nil && !g.leaseAllowsAppend(req.Lease):
		return fail(fmt.Errorf("%w: %s", model.ErrStale, req.Lease.Job))
	case reads.earlierCount > 0:
		if err := upload.discard(ctx, tx); err != nil {
			return fail(err)
		}
		return reads.earlierFirst, reads.earlierCount, false, model.Effects{}, nil
	case g.isTopLevelFlow(1) && batch == dag.Root:
		return fail(fmt.Errorf("%w: the run is a flow, and only its function can add nodes to it; post a message to the flow instead", model.ErrRefused))
	case !batchExists:
		return fail(fmt.Errorf("%w: batch %d", model.ErrNotFound, batch))
	}

	if err := upload.refusal(s, g); err != nil {
		return fail(err)
	}
	if lone != nil {
		g.markNameTaken(dag.Root, lone.name)
	}
	event, err := g.planAppend(s, now, batch, &req.Chunk)
	if err != nil {
		return fail(err)
	}
	upload.announceIn(&event)
	scope := g.appendScope(&req)
	g.stampKeys(&event, scope.Nodes(keyNodes(&req.Chunk)))
	if lease := req.Lease; lease != nil && g.rows[dag.ID(lease.Job.Node)].before.Batch == batch {
		const returned = false // the job is still running
		event = g.asAddedByJob(dag.ID(lease.Job.Node), lone != nil, returned, event)
	}
	if lone != nil {
		g.addition.promoted = lone
		g.rootImplied = false
	}
	g.events = []dag.Event{event}
	if err := graphs.decideAppend(ctx, tx, g); err != nil {
		return fail(withPaths(ctx, tx.queries(), g.id, err))
	}

	first = event.New[0].ID
	n = int32(len(event.New))
	writer := &decisionWriter{}
	writer.addDecision(g)
	if err := s.insertAdditions(ctx, tx, g); err != nil {
		return fail(err)
	}
	writer.queue(tx)
	queueAppendRecord(ctx, tx, &req, first, n, upload.jobCount())
	if upload != nil {
		var adder dag.ID
		if req.Lease != nil {
			adder = dag.ID(req.Lease.Job.Node)
		}
		acceptance := upload.acceptance(g, &event, scope, adder)
		queueAcceptance(tx, &acceptance, &writer.effects)
	}
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return first, n, true, writer.effects.build(), nil
}

func checkAppendKey(key string) error {
	if err := tables.CheckText("key", key, tables.MaxNameBytes); err != nil {
		return err
	}
	if strings.HasPrefix(key, jobAdditionKeyPrefix) {
		return tables.Invalid("key %q begins with a control character that the engine uses; choose another key", key)
	}
	return nil
}

// appendReads is what an append reads after it has locked the workflow.
type appendReads struct {
	// These are the nodes that an earlier append with the same key has added. The count is 0 if there was none.
	earlierFirst dag.ID
	earlierCount int32
}

// queueAppendReads queues the reads of an append. The next send fills in the result. It also loads into the graph
// the batch, the batches around it, and the job that appends.
func queueAppendReads(tx *pipelinedTx, graphs *graphSet, req *AppendRequest, batch dag.ID) *appendReads {
	reads := &appendReads{}
	ids := []uid.Workflow{req.ID}
	readEarlierAppend := func(row db.NodeRangeView) {
		reads.earlierFirst = dag.ID(row.FirstNode())
		reads.earlierCount = row.Nodes()
	}
	switch {
	case req.Key == "":
	case req.Lease != nil:
		queueQuery(tx, db.AdditionOfJobQuery, req.Lease.Job.Node, req.Key, req.ID).forEach(readEarlierAppend)
		graphs.queueEarlierGraphsRead(tx, nodeList{ids: ids, nodes: []int32{req.Lease.Job.Node}})
	default:
		queueQuery(tx, db.AppendOfKeyQuery, req.ID, req.Key).forEach(readEarlierAppend)
	}
	g := graphs.get(req.ID)
	if g.rootImplied { // a lone job has only one row, which was read with the lock
		return reads
	}
	var forChunk additionReads
	forChunk.add(req.ID, batch, &req.Chunk)
	forChunk.queue(tx, graphs)
	if batch != dag.Root {
		// The node may be a flow, which the query of batches would not find.
		queueQuery(tx, db.NodesByNumberQuery, ids, []int32{int32(batch)}).forEach(graphs.putNode)
		queueQuery(tx, db.BatchesUpQuery, ids, []int32{int32(batch)}).forEach(graphs.putNode)
	}
	if req.Lease != nil {
		queueQuery(tx, db.NodesByNumberQuery, ids, []int32{req.Lease.Job.Node}).forEach(graphs.putNode)
	}
	return reads
}

// leaseAllowsAppend reports whether a lease is for a job of this graph, and the attempt has not ended yet.
func (g *graph) leaseAllowsAppend(lease *fsm.Lease) bool {
	row, loaded := g.rows[dag.ID(lease.Job.Node)]
	if !loaded || lease.Job.Workflow != g.id {
		return false
	}
	return row.rowKind == kindOpenJob && row.turn == lease.Turn && row.before.State == dag.Released
}

// decideAppend lets the rules decide about the new nodes of g. If those revive a run that had ended, the run's schedule
// may refuse that too.
func (graphs *graphSet) decideAppend(ctx context.Context, tx *pipelinedTx, g *graph) error {
	refused, err := graphs.decide(ctx, tx, nil)
	if err := cmp.Or(err, refused[g.id]); err != nil {
		return err
	}
	refused, err = rejoinSchedules(ctx, tx, onlyAlone, g)
	return cmp.Or(err, refused[g.id])
}

// queueAppendRecord stores the key of an append, by which a repeat is recognized, and the entry of the audit.
// What a running job adds is part of its work, and is not audited.
func queueAppendRecord(ctx context.Context, tx *pipelinedTx, req *AppendRequest, first dag.ID, count, jobsInParts int32) {
	switch {
	case req.Key == "":
	case req.Lease != nil:
		tx.queue(db.PutAdditionOfJobSQL, req.ID, req.Lease.Job.Node, req.Key, int32(first), count)
	default:
		tx.queue(db.PutAppendKeySQL, req.ID, req.Key, int32(first), count)
	}
	if req.Lease == nil {
		tx.queue(db.AddAuditSQL, req.ID, int32(first), "append", fmt.Sprintf(tables.AppendNoteFormat, count+jobsInParts), access.From(ctx).Name)
	}
}
