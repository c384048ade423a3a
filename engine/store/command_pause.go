package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// SetPaused pauses or resumes a workflow. After a resume, the limits on how long its jobs may wait in their queues
// count from the start again. A lone job becomes a graph, because the pause is a flag of the row of workflows.
func (s *Store) SetPaused(ctx context.Context, reign model.Reign, id uid.Workflow, paused bool) (effects model.Effects, err error) {
	action := "resume"
	if paused {
		action = "pause"
	}
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("%s workflow %s: %w", action, id, err)
	}
	tx, graphs, lone, err := s.beginWithLock(ctx, &reign, id)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	root := graphs.get(id).rows[dag.Root]
	wasPaused := root.flags&tables.FlagPaused != 0
	switch {
	case root.before.State == dag.Ended:
		return fail(fmt.Errorf("%w: the workflow has finished", model.ErrRefused))
	case wasPaused == paused:
		return model.Effects{}, nil
	}
	if lone != nil {
		lone.queuePromotion(tx, id)
	}
	tx.queue(db.SetWorkflowFlagsSQL, root.flags^tables.FlagPaused, id)
	tx.queue(db.AddAuditSQL, id, int32(dag.Root), action, "", access.From(ctx).Name)
	if !paused {
		if err := s.restartWaitTimeouts(ctx, tx, id); err != nil {
			return fail(err)
		}
	}
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return model.Effects{Touched: []uid.Workflow{id}}, nil
}

// restartWaitTimeouts lets the wait timeouts of a workflow's jobs count from now, or from run_at if that is later.
// Otherwise the time of the pause would count, and jobs could fail as soon as it ends.
func (s *Store) restartWaitTimeouts(ctx context.Context, tx *pipelinedTx, id uid.Workflow) error {
	var nodes []int32
	var timeoutsMicros []int64
	queueQuery(tx, db.WaitingJobsQuery, id).forEach(func(row db.WaitingJobsView) {
		if timeout := durationMicros(decodeJobOptions(row.Opts()).GetWaitTimeout()); timeout > 0 {
			nodes = append(nodes, row.Node())
			timeoutsMicros = append(timeoutsMicros, timeout)
		}
	})
	if err := tx.send(ctx); err != nil || len(nodes) == 0 {
		return err
	}
	tx.queue(db.SetWaitsSQL, id, nodes, timeoutsMicros)
	return nil
}

// SetQueuePaused pauses or resumes a queue, which need not exist yet. The caller must tell the dispatcher.
// The write is fenced, because a new leader reads the pauses only at its takeover, and would miss a late write.
func (s *Store) SetQueuePaused(ctx context.Context, reign model.Reign, queue string, paused bool) error {
	if queue == "" {
		return tables.Invalid("queue is empty")
	}
	if err := tables.CheckText("queue", queue, tables.MaxNameBytes); err != nil {
		return err
	}
	sql := db.ResumeQueueSQL
	action := "resume queue"
	if paused {
		sql = db.PauseQueueSQL
		action = "pause queue"
	}
	tx, err := s.begin(ctx, &reign)
	if err == nil {
		defer tx.close()
		tx.queue(sql, queue)
		tx.queue(db.AddAuditSQL, uid.Workflow{}, nil, action, queue, access.From(ctx).Name)
		err = tx.commit(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s %q: %w", action, queue, err)
	}
	return nil
}
