package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// errRepeated says that an id of a group exists already. It looks like a unique violation, so that commitGroup handles
// both in the same way.
var errRepeated = &pgconn.PgError{Code: pg.CodeUnique, Message: "submitted before"}

// writeNew is the fast way to write a group, which assumes that every id is new. If one is not, it fails with a unique
// violation. No index notices the id of a job that has ended and moved to the history, so a statement after the inserts
// looks for those (C7).
func (s *Store) writeNew(ctx context.Context, group []*create.Plan) error {
	graphs, lone := splitGraphsAndLone(group)
	if len(graphs) == 0 && len(lone) < create.MinRowsForCopy {
		return s.writeLone(ctx, lone)
	}
	if len(lone) == 0 && fitOneRoundTrip(graphs) {
		return s.writeSmallGraphs(ctx, graphs)
	}
	tx, err := pg.Begin(ctx, s.flushPool)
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
	duplicates, err := s.findDuplicateIDs(ctx, tx, &pipe.Batch, planIDs(graphs), planIDs(lone))
	if err != nil {
		return err
	}
	if len(duplicates) > 0 {
		return errRepeated
	}
	if err := tx.Commit(ctx); err != nil {
		return err
	}
	for _, p := range group {
		p.MarkCreated()
	}
	addSettleEffects(effects)
	return nil
}

// writeLone writes a few lone jobs in one round trip and one implicit
// transaction.
func (s *Store) writeLone(ctx context.Context, lone []*create.Plan) error {
	conn, err := s.flushPool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if err := s.routes.Current(lone); err != nil {
		return err
	}
	pipe := &create.Pipe{}
	if err := create.RowsOf(lone).Queue(ctx, db.New(pipe)); err != nil {
		return err
	}
	existed := map[uid.Workflow]bool{}
	collect := func(rows pgx.Rows) error {
		found, err := pgx.CollectRows(rows, pgx.RowTo[uid.Workflow])
		for _, id := range found {
			existed[id] = true
		}
		return err
	}
	span := tables.SpanOf(planIDs(lone))
	pipe.Queue(tables.WithDayPartitions(db.TextDeleteResurrectedJobs, span.Ids), span.Ids, span.First, span.Last).Query(collect)
	pipe.Queue(db.TextDeleteMisplacedJobs, span.Ids).Query(collect)
	if submitters := submittersOf(lone); len(submitters.Ids) > 0 {
		if err := db.New(pipe).AddSubmittersOfOpenJobs(ctx, db.AddSubmittersOfOpenJobsParams(submitters)); err != nil {
			return err
		}
	}
	if owners := ownersOf(lone); len(owners.Ids) > 0 {
		if err := db.New(pipe).AddOwnersOfLoneJobs(ctx, db.AddOwnersOfLoneJobsParams(owners)); err != nil {
			return err
		}
	}
	if err := s.commitPipe(ctx, conn.Conn(), pipe); err != nil {
		return err
	}
	var repeats []*create.Plan
	for _, p := range lone {
		if existed[p.ID] {
			repeats = append(repeats, p)
		} else {
			p.MarkCreated()
		}
	}
	conn.Release() // the comparison takes a connection from the same pool
	return s.setResultsOfRepeats(ctx, s.flushQueries, repeats)
}

// fitOneRoundTrip reports whether graphs need neither COPY nor a decision of the rules.
func fitOneRoundTrip(graphs []*create.Plan) bool {
	const maxPayloadBytes = 1 << 20
	jobs, edges, payloadBytes := 0, 0, 0
	for _, p := range graphs {
		if len(p.EmptyBatchEvents) > 0 {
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

// writeSmallGraphs writes graphs in one round trip and one implicit transaction.
func (s *Store) writeSmallGraphs(ctx context.Context, graphs []*create.Plan) error {
	conn, err := s.flushPool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if err := s.routes.Current(graphs); err != nil {
		return err
	}
	pipe := &create.Pipe{}
	q := db.New(pipe)
	err = errors.Join(
		s.insertWorkflows(ctx, pipe, graphs),
		create.RowsOf(graphs).Queue(ctx, q),
		create.QueueCards(ctx, q, graphs),
		addOwners(ctx, q, graphs),
		addSubmitters(ctx, q, graphs),
	)
	if err != nil {
		return err
	}
	span := tables.SpanOf(planIDs(graphs))
	pipe.Queue(tables.WithDayPartitions(db.TextRefuseIDsOfLoneJobs, span.Ids), span.Ids, span.First, span.Last)
	keepReadAhead := s.queueReadAheadOfGraphs(&pipe.Batch, graphs)
	if err := s.commitPipe(ctx, conn.Conn(), pipe); err != nil {
		return err
	}
	keepReadAhead()
	for _, p := range graphs {
		p.MarkCreated()
	}
	return nil
}

// commitPipe runs statements as one implicit transaction.
func (s *Store) commitPipe(ctx context.Context, conn *pgx.Conn, pipe *create.Pipe) error {
	s.clock.Take(&pipe.Batch)     // the database's clock is read on the way, if that is due
	pg.TakeWarning(conn.PgConn()) // drops an earlier warning, which would make this commit look doubtful
	return pg.CommitOutcome(conn.PgConn(), conn.SendBatch(ctx, &pipe.Batch).Close())
}

// writeIdempotently writes those submissions of a group that are not stored yet, and compares the others with what is.
func (s *Store) writeIdempotently(ctx context.Context, group []*create.Plan) error {
	return s.writeInTx(ctx, group, s.writeMissing)
}

// writeInTx calls write in a transaction, commits, and marks the plans that write has returned as created.
func (s *Store) writeInTx(ctx context.Context, group []*create.Plan, write func(context.Context, pgx.Tx, []*create.Plan) ([]*create.Plan, []settleEffects, error)) error {
	tx, err := pg.Begin(ctx, s.flushPool)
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
	if err := tx.Commit(ctx); err != nil {
		return err
	}
	for _, p := range created {
		p.MarkCreated()
	}
	addSettleEffects(effects)
	return nil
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
	duplicates, err := s.findDuplicateIDs(ctx, tx, &pgx.Batch{}, planIDs(graphs), planIDs(lone))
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
// The statements in batch are sent in the same round trip.
func (s *Store) findDuplicateIDs(ctx context.Context, tx pgx.Tx, batch *pgx.Batch, graphs, lone []uid.Workflow) ([]uid.Workflow, error) {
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
