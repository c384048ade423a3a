package store

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxReadAheadBytes bounds the state that is read ahead for a round.
const maxReadAheadBytes = 64 << 10

// readAhead gathers what the next hops of some runs will read. It foresees at most one end of a job, and one flow, in each run.
type readAhead struct {
	runs map[uid.Workflow]*knownRun

	roots nodeList
	// endingJobs will probably succeed next, and ends has the reads that their flush will need.
	endingJobs nodeList
	ends       nodeEnds
	// flows will be locked and read again. Some of them wait for messages, and some are due in a run that has children.
	flows, listeningFlows, dueParents nodeList
	states                            []model.FlowRead
}

// entryOf returns the entry of a run, which it adds if needed.
func (r *readAhead) entryOf(run uid.Workflow) *knownRun {
	if r.runs == nil {
		r.runs = map[uid.Workflow]*knownRun{}
	}
	if r.runs[run] == nil {
		r.runs[run] = &knownRun{}
	}
	return r.runs[run]
}

// foreseeLock is entryOf for a run whose rows are read ahead. A lone flow has no row in workflows, so its root needs no read.
func (r *readAhead) foreseeLock(run uid.Workflow, isLone bool) *knownRun {
	known := r.entryOf(run)
	if known.rows == nil {
		root := queryAboutNode{string(db.LockWorkflowsQuery), int32(dag.Root)}
		known.rows = map[queryAboutNode][]db.Record{root: nil}
		if !isLone {
			r.roots.add(run, dag.Root)
		}
	}
	return known
}

// foreseeSuccess takes a job that has just been released, with the turn and the flags of its row.
func (r *readAhead) foreseeSuccess(job movedJob) {
	const isLone = false
	run := job.job.Workflow
	r.endingJobs.add(run, dag.ID(job.job.Node))
	if batch, hasBatch := r.ends.addJob(job.job, job.batch, job.flags); hasBatch {
		r.ends.addBatch(batch, 1)
	}
	job.outcome = dag.Succeeded
	job.flags |= tables.FlagReleased
	job.turn++
	r.foreseeLock(run, isLone).nextEnd = &job
}

// foreseeEndIn foresees the success of the job that a decision has released, if that is the only one.
func (r *readAhead) foreseeEndIn(g *graph) {
	var released *dag.Node
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		if node := &change.Node; change.Released && stateOfRow(node) == dag.Released && !node.IsBatch {
			if released != nil {
				return
			}
			released = node
		}
	}
	if released == nil || released.Flow || released.Wait {
		return
	}
	row, isLoaded := g.rows[released.ID]
	flags := withRuleFlags(released, row.flags)
	if !isLoaded {
		flags = g.addition.jobs[released.ID].row.Flags
	}
	r.foreseeSuccess(movedJob{
		job: uid.Job{Workflow: g.id, Node: int32(released.ID)}, batch: int32(released.Batch), flags: flags, turn: row.turn,
		join: released.Join, life: released.Life, releasedBy: int32(released.ReleasedBy), orderFlags: orderFlagsOf(released),
	})
}

// foreseeFlows foresees what follows for the first flow of each graph that stores a round, or is left parked or due.
// Call it before foreseeEndIn.
func (r *readAhead) foreseeFlows(h *hop, graphs *graphSet, written *db.SetFlowsParams) {
	for i, run := range written.Ids {
		g, id := graphs.get(run), dag.ID(written.Nodes[i])
		row := g.flows[id]
		if r.runs[run] != nil || row == nil || (row.report == nil && !g.rows[id].before.Parked) {
			continue
		}
		isDue := flowTiming(written.Hows[i]) == flowIsDueNow
		if isDue {
			job := uid.Job{Workflow: run, Node: int32(id)}
			nextRead := h.lastReports.nextRead(job)
			if row.report != nil {
				nextRead = row.report.nextRead
			}
			r.foreseeRound(job, g.rows[id].turn+written.Turns[i], nextRead)
		}
		if h.isLarge {
			continue
		}
		r.foreseeLock(run, g.rootImplied).hasWokenFlow = isDue
		r.flows.add(run, id)
		if !isDue && len(written.Listens[i]) > 0 {
			r.listeningFlows.add(run, id)
		}
		if isDue && !g.rootImplied {
			r.dueParents.add(run, id)
		}
	}
}

// foreseeRound adds the read of the state for a flow that is due, unless nextRead is nil.
func (r *readAhead) foreseeRound(job uid.Job, turn int32, nextRead *model.NextRead) {
	if nextRead != nil {
		known := r.entryOf(job.Workflow)
		known.node, known.turn, known.nextRead = job.Node, turn, nextRead
		r.states = append(r.states, model.FlowRead{Job: job, Calls: nextRead.Calls})
	}
}

// queue queues the reads, which fill r.runs when the batch is sent.
func (r *readAhead) queue(batch *pgx.Batch) {
	if len(r.roots.ids) > 0 { // the transaction has these locks already
		keepRows(r, db.LockWorkflowsQuery, r.roots, batch.Queue(strings.Replace(db.LockWorkflowsSQL, " FOR UPDATE", "", 1), r.roots.ids))
	}
	var batchesRead, edgesRead *pgx.QueuedQuery
	if batches := r.ends.batches; len(batches.ids) > 0 {
		batchesRead = batch.Queue(string(db.BatchesUpQuery), batches.ids, batches.nodes)
	}
	if query, args, isNeeded := r.ends.edgesQuery(); isNeeded {
		edgesRead = batch.Queue(string(query), args...)
	}
	keepRows(r, db.BatchesUpQuery, r.endingJobs, batchesRead)
	keepRows(r, db.EdgesOfEndsQuery, r.endingJobs, edgesRead)
	queueReadOfFlows(r, batch, db.FlowRowsQuery, r.flows)
	queueReadOfFlows(r, batch, db.MailboxSizesQuery, r.listeningFlows)
	queueReadOfFlows(r, batch, db.FlowHistoriesQuery, r.dueParents)
	if len(r.states) > 0 {
		flows.QueueStates(batch, r.states, maxReadAheadBytes, func(job uid.Job, state *heddlev1.FlowState) {
			r.runs[job.Workflow].state = state
		})
	}
}

func queueReadOfFlows[V db.View](r *readAhead, batch *pgx.Batch, query db.Query[V], jobs nodeList) {
	if len(jobs.ids) > 0 {
		keepRows(r, query, jobs, batch.Queue(string(query), jobs.ids, jobs.nodes))
	}
}

// keepRows lets the runs of some nodes keep the rows of a query. queued is nil if the query would return none.
func keepRows[V db.View](r *readAhead, query db.Query[V], about nodeList, queued *pgx.QueuedQuery) {
	keys := make(map[uid.Workflow]queryAboutNode, len(about.ids))
	for i, run := range about.ids {
		keys[run] = queryAboutNode{string(query), about.nodes[i]}
		r.runs[run].rows[keys[run]] = nil
	}
	if queued == nil {
		return
	}
	queued.Query(func(rows pgx.Rows) error {
		for rows.Next() {
			row := db.CurrentRecord(rows)
			run := row.Run()
			rowsOfRun := r.runs[run].rows
			rowsOfRun[keys[run]] = append(rowsOfRun[keys[run]], row)
		}
		return rows.Err()
	})
}

// readAheadAtCommit lets a hop read ahead after all its writes. It does nothing in any other transaction.
// Call it after decisionWriter.queue, since the state of a flow depends on the marks that this writes last.
func (tx *pipelinedTx) readAheadAtCommit(graphs *graphSet, writer *decisionWriter) {
	if tx.hop == nil {
		return
	}
	tx.beforeCommit = append(tx.beforeCommit, func(context.Context) error {
		var ahead readAhead
		ahead.foreseeFlows(tx.hop, graphs, &writer.flows.setFlows)
		if !tx.hop.isLarge {
			for _, g := range graphs.byID {
				ahead.foreseeEndIn(g)
			}
		}
		ahead.queue(tx.batch)
		tx.hop.next = ahead.runs
		tx.hops.reserve(ahead.runs)
		return nil
	})
}

// queueReadAheadOfGraphs reads ahead for new graphs that begin with one job. Call the result when they are committed.
func (s *Store) queueReadAheadOfGraphs(batch *pgx.Batch, graphs []*create.Plan) (keep func()) {
	var ahead readAhead
	if len(graphs) <= maxHopItems && s.config.Leads() {
		for _, p := range graphs {
			if len(p.Ready) != 1 || p.Ready[0].Lane.Route < 0 || p.Ready[0].Flags&tables.FlagFlow != 0 {
				continue
			}
			first := &p.Ready[0] // it has no parents, so it has no join either
			ahead.foreseeSuccess(movedJob{job: first.Job, batch: first.Batch, flags: first.Flags})
		}
		ahead.queue(batch)
	}
	return func() {
		const noEpoch = 0 // only the state of a flow depends on the reign
		s.hops.reserve(ahead.runs)
		s.hops.keep(ahead.runs, noEpoch)
	}
}
