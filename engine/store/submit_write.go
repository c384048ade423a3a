package store

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// writeNew is the fast way to write a group, which assumes that every id is new. If one is not, it fails with a unique
// violation. No index notices the id of a job that has ended and moved to the history, so a statement after the inserts
// looks for those (C7).
func (s *Store) writeNew(ctx context.Context, group []*create.Plan) error {
	graphs, lone := splitGraphsAndLone(group)
	if fitOneRoundTrip(graphs, lone) {
		return s.writeInOneRoundTrip(ctx, graphs, lone)
	}
	tx, err := pg.Begin(ctx, s.urgentPool)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	if err := s.routes.Current(group); err != nil {
		return err
	}
	if len(graphs) > 0 {
		if err := s.insertWorkflows(ctx, tx, graphs); err != nil {
			return err
		}
	}
	effects, err := s.insertContents(ctx, tx, graphs, lone)
	if err != nil {
		return err
	}
	pipe := &create.Pipe{}
	if err := addSubmitters(ctx, db.New(pipe), group); err != nil {
		return err
	}
	queueRefusalOfTakenIDs(pipe, graphs, lone)
	s.clock.Take(&pipe.Batch)
	committed := s.Commits.Sample(&pipe.Batch)
	if err := tx.SendBatch(ctx, &pipe.Batch).Close(); err != nil {
		return err
	}
	if err := committed(tx.Commit(ctx)); err != nil {
		return err
	}
	for _, p := range group {
		p.MarkCreated()
	}
	addSettleEffects(effects)
	return nil
}

// queueRefusalOfTakenIDs queues statements that raise a unique violation if another table has the id of a plan that has
// just been inserted: a lone job's in the history or in workflows, and a graph's as a lone job.
func queueRefusalOfTakenIDs(pipe *create.Pipe, graphs, lone []*create.Plan) {
	queue := func(sql string, plans []*create.Plan) {
		if span := tables.SpanOf(planIDs(plans)); len(plans) > 0 {
			pipe.Queue(tables.WithDayPartitions(sql, span.Ids), span.Ids, span.First, span.Last)
		}
	}
	queue(db.TextRefuseTakenIDs, lone)
	queue(db.TextRefuseIDsOfLoneJobs, graphs)
}

// fitOneRoundTrip reports whether plans need neither COPY nor a decision of the rules.
func fitOneRoundTrip(graphs, lone []*create.Plan) bool {
	const maxPayloadBytes = 1 << 20
	jobs, edges, payloadBytes := len(lone), 0, 0
	for _, p := range graphs {
		if len(p.SettleEvents) > 0 {
			return false
		}
		jobs += len(p.Jobs)
		edges += len(p.Edges)
		for i := range p.Jobs {
			payloadBytes += len(p.Jobs[i].Payload)
		}
	}
	return max(jobs, edges) < create.MinRowsForCopy && payloadBytes <= maxPayloadBytes
}

// writeInOneRoundTrip writes plans in one pipeline, which is one implicit transaction.
func (s *Store) writeInOneRoundTrip(ctx context.Context, graphs, lone []*create.Plan) error {
	conn, err := s.urgentPool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	group := slices.Concat(graphs, lone)
	if err := s.routes.Current(group); err != nil {
		return err
	}
	pipe := &create.Pipe{}
	q := db.New(pipe)
	if len(graphs) > 0 {
		if err := s.insertWorkflows(ctx, pipe, graphs); err != nil {
			return err
		}
	}
	err = errors.Join(
		create.RowsOf(graphs, lone).Queue(ctx, q),
		create.QueueCards(ctx, q, graphs),
		addOwners(ctx, q, graphs, lone),
		addSubmitters(ctx, q, group),
	)
	if err != nil {
		return err
	}
	queueRefusalOfTakenIDs(pipe, graphs, lone)
	keepReadAhead := s.queueReadAheadOfGraphs(&pipe.Batch, graphs)
	if err := s.commitPipe(ctx, conn.Conn(), pipe); err != nil {
		return err
	}
	keepReadAhead()
	for _, p := range group {
		p.MarkCreated()
	}
	return nil
}

// commitPipe runs statements as one implicit transaction.
func (s *Store) commitPipe(ctx context.Context, conn *pgx.Conn, pipe *create.Pipe) error {
	s.clock.Take(&pipe.Batch)     // the database's clock is read on the way, if that is due
	pg.TakeWarning(conn.PgConn()) // drops an earlier warning, which would make this commit look doubtful
	committed := s.Commits.Sample(&pipe.Batch)
	return committed(pg.CommitOutcome(conn.PgConn(), conn.SendBatch(ctx, &pipe.Batch).Close()))
}

// writeIdempotently writes those submissions of a group that are not stored yet, and compares the others with what is.
func (s *Store) writeIdempotently(ctx context.Context, group []*create.Plan) error {
	return s.writeInTx(ctx, group, s.writeMissing)
}

// writeInTx calls write in a transaction, commits, and marks the plans that write has returned as created.
func (s *Store) writeInTx(ctx context.Context, group []*create.Plan, write func(context.Context, pgx.Tx, []*create.Plan) ([]*create.Plan, []settleEffects, error)) error {
	tx, err := pg.Begin(ctx, s.urgentPool)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	if err := s.routes.Current(group); err != nil {
		return err
	}
	created, effects, err := write(ctx, tx, group)
	if err != nil {
		return err
	}
	if err := addSubmitters(ctx, db.New(tx), created); err != nil {
		return err
	}
	if len(created) == 0 {
		// This may repeat a COMMIT that no standby has confirmed yet. A transaction that writes nothing would not wait for
		// the standby, and the caller would take the submission for durable too early (C11).
		if err := db.New(tx).WriteCommitRecord(ctx); err != nil {
			return err
		}
	}
	if err := s.commitWatched(ctx, tx); err != nil {
		return err
	}
	for _, p := range created {
		p.MarkCreated()
	}
	addSettleEffects(effects)
	return nil
}

// commitWatched commits a transaction, and lets Store.Commits remember it if a sample is due.
func (s *Store) commitWatched(ctx context.Context, tx *pg.Tx) error {
	var batch pgx.Batch
	committed := s.Commits.Sample(&batch)
	if batch.Len() > 0 {
		if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
			return err
		}
	}
	return committed(tx.Commit(ctx))
}

// writeMissing does the work of writeIdempotently in a transaction. It returns the plans that it has inserted.
func (s *Store) writeMissing(ctx context.Context, tx pgx.Tx, group []*create.Plan) (created []*create.Plan, effects []settleEffects, err error) {
	graphs, lone := splitGraphsAndLone(group)
	isNew, err := s.claimIDs(ctx, tx, graphs, lone)
	if err != nil {
		return nil, nil, err
	}
	var repeats []*create.Plan
	for _, p := range group {
		if isNew[p.ID] {
			created = append(created, p)
		} else {
			repeats = append(repeats, p)
		}
	}
	newGraphs, newLone := splitGraphsAndLone(created)
	effects, err = s.insertContents(ctx, tx, newGraphs, nil)
	if err != nil {
		return nil, nil, err
	}
	loneRows := create.RowsOf(newLone) // claimIDs has inserted their rows of jobs
	if err := loneRows.CopyPayloads(ctx, tx); err != nil {
		return nil, nil, err
	}
	if err := loneRows.Tags.Insert(ctx, db.New(tx)); err != nil {
		return nil, nil, err
	}
	if err := addOwners(ctx, db.New(tx), newLone); err != nil {
		return nil, nil, err
	}
	return created, effects, s.setResultsOfRepeats(ctx, db.New(tx), repeats)
}

// claimIDs inserts the rows of workflows for graphs and the rows of jobs for lone jobs, except where the id is taken.
// It returns the ids that were free.
func (s *Store) claimIDs(ctx context.Context, tx pgx.Tx, graphs, lone []*create.Plan) (map[uid.Workflow]bool, error) {
	q := db.New(tx)
	isNew := map[uid.Workflow]bool{}
	if len(graphs) > 0 {
		var workflows db.InsertWorkflowsParams
		for _, p := range graphs {
			create.AddWorkflow(&workflows, p)
		}
		inserted, err := q.InsertNewWorkflows(ctx, db.InsertNewWorkflowsParams(workflows))
		if err != nil {
			return nil, err
		}
		for _, id := range inserted {
			isNew[id] = true
		}
	}
	if len(lone) > 0 {
		inserted, err := q.InsertNewJobs(ctx, db.InsertNewJobsParams(create.RowsOf(lone).JobParams()))
		if err != nil {
			return nil, err
		}
		for _, row := range inserted {
			isNew[row.WorkflowID] = true
		}
	}
	duplicates, err := s.findDuplicateIDs(ctx, tx, planIDs(graphs), planIDs(lone))
	if err != nil {
		return nil, err
	}
	var mistaken []uid.Workflow // these were inserted, although another table has the id
	for _, id := range duplicates {
		if isNew[id] {
			delete(isNew, id)
			mistaken = append(mistaken, id)
		}
	}
	if len(mistaken) > 0 {
		if err := q.RemoveWorkflows(ctx, idsAmongPlans(mistaken, graphs)); err != nil {
			return nil, err
		}
	}
	return isNew, nil
}

// idsAmongPlans returns those of the ids that belong to one of the plans.
func idsAmongPlans(ids []uid.Workflow, plans []*create.Plan) []uid.Workflow {
	var matching []uid.Workflow
	for _, p := range plans {
		for _, id := range ids {
			if id == p.ID {
				matching = append(matching, id)
			}
		}
	}
	return matching
}

// findDuplicateIDs returns those of the ids just inserted that another table already has: a lone job's in the history or
// in workflows, and a graph's as a lone job. It deletes the new rows of such lone jobs, but not those of graphs.
func (s *Store) findDuplicateIDs(ctx context.Context, tx pgx.Tx, graphs, lone []uid.Workflow) ([]uid.Workflow, error) {
	batch := &pgx.Batch{}
	var found []uid.Workflow
	collect := func(rows pgx.Rows) error {
		ids, err := pgx.CollectRows(rows, pgx.RowTo[uid.Workflow])
		found = append(found, ids...)
		return err
	}
	if len(lone) > 0 {
		span := tables.SpanOf(lone)
		batch.Queue(tables.WithDayPartitions(db.TextDeleteResurrectedJobs, lone), span.Ids, span.First, span.Last).Query(collect)
		batch.Queue(db.TextDeleteMisplacedJobs, lone).Query(collect)
	}
	if len(graphs) > 0 {
		span := tables.SpanOf(graphs)
		batch.Queue(tables.WithDayPartitions(db.TextFindLoneJobs, graphs), span.Ids, span.First, span.Last).Query(collect)
	}
	s.clock.Take(batch)
	err := tx.SendBatch(ctx, batch).Close()
	return found, err
}
