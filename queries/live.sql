-- What the page shows all the time. Every count is bounded, and reads the newest
-- entries of an index first: behind them lie those of jobs that are gone.

-- name: ReadyCounts :one
-- Released jobs by stream, the last stream first, at most @most_streams of them;
-- due ones are counted up to @max_due and later ones up to @max_rows. Leased jobs
-- are due.
WITH RECURSIVE streams AS (
    (SELECT j.route, j.key, j.priority FROM jobs j WHERE j.state = StateReleased() ORDER BY j.route DESC, j.key DESC, j.priority DESC LIMIT 1)
    UNION ALL
    SELECT n.route, n.key, n.priority FROM streams s CROSS JOIN LATERAL (
        SELECT j.route, j.key, j.priority FROM jobs j
         WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) < (s.route, s.key, s.priority)
         ORDER BY j.route DESC, j.key DESC, j.priority DESC LIMIT 1) n
), known AS MATERIALIZED (SELECT * FROM streams LIMIT @most_streams)
SELECT (SELECT count(*) FROM known) AS streams,
       (SELECT count(*) FROM (
            SELECT FROM known s CROSS JOIN LATERAL (
                SELECT FROM jobs j WHERE j.state = StateReleased() AND j.route = s.route AND j.key = s.key AND j.priority = s.priority AND j.run_at <= @now::timestamptz
                 ORDER BY j.run_at DESC, j.workflow_id DESC, j.node >> 6 DESC LIMIT @max_due::int4) d
             LIMIT @max_due::int4) x) AS due,
       y.scheduled, y.retryable
  FROM (SELECT count(*) FILTER (WHERE l.attempt = 0) AS scheduled, count(*) FILTER (WHERE l.attempt > 0) AS retryable
          FROM (SELECT l.attempt FROM known s CROSS JOIN LATERAL (
                    SELECT j.attempt FROM jobs j
                     WHERE j.state = StateReleased() AND j.route = s.route AND j.key = s.key AND j.priority = s.priority AND j.run_at > @now::timestamptz
                     ORDER BY j.run_at DESC, j.workflow_id DESC, j.node >> 6 DESC LIMIT @max_rows::int4) l
                 LIMIT @max_rows::int4) l) y;

-- name: GraphCounts :one
-- Running workflows, the newest first, with their blocked jobs and running
-- batches; @rows bounds what is read of either. parked are the flows that wait outside of any graph.
WITH w AS MATERIALIZED (SELECT id FROM workflows WHERE state = StateReleased() ORDER BY id DESC LIMIT @max_rows::int4)
SELECT (SELECT count(*) FROM w) AS workflows, j.blocked, j.jobs_read, b.running, b.batches_read,
       (SELECT count(*) FROM (SELECT FROM jobs WHERE state = StateBlocked() AND batch IS NULL ORDER BY workflow_id DESC LIMIT @max_rows::int4) x) AS parked
  FROM (SELECT count(*) FILTER (WHERE x.state = StateBlocked()) AS blocked, count(*) AS jobs_read
          FROM (SELECT j.state FROM w CROSS JOIN LATERAL (SELECT i.state FROM jobs i WHERE i.workflow_id = w.id LIMIT @rows::int4) j LIMIT @rows::int4) x) j,
       (SELECT count(*) FILTER (WHERE x.state = StateReleased()) AS running, count(*) AS batches_read
          FROM (SELECT b.state FROM w CROSS JOIN LATERAL (SELECT i.state FROM batches i WHERE i.workflow_id = w.id LIMIT @rows::int4) b LIMIT @rows::int4) x) b;

-- name: OtherCounts :one
-- What ended since in another way than success, all failed jobs there are, and all
-- approvals that people are asked for, each counted up to @max_rows.
SELECT (SELECT count(*) FROM (SELECT FROM finished_jobs WHERE outcome = OutcomeFailed() AND outcome <> OutcomeSucceeded() AND finished_at >= @since::timestamptz LIMIT @max_rows::int4) x) AS failed,
       (SELECT count(*) FROM (SELECT FROM finished_jobs WHERE outcome = OutcomeCancelled() AND outcome <> OutcomeSucceeded() AND finished_at >= @since::timestamptz LIMIT @max_rows::int4) x) AS cancelled,
       (SELECT count(*) FROM (SELECT FROM finished_jobs WHERE outcome = OutcomeSkipped() AND outcome <> OutcomeSucceeded() AND finished_at >= @since::timestamptz LIMIT @max_rows::int4) x) AS skipped,
       (SELECT count(*) FROM (SELECT FROM finished_jobs WHERE outcome = OutcomeFailed() AND outcome <> OutcomeSucceeded() LIMIT @max_rows::int4) x) AS unresolved,
       (SELECT count(*) FROM (SELECT FROM jobs WHERE state = StateReleased() AND route = -3 LIMIT @max_rows::int4) x) AS approvals;

-- name: FailedErrors :many
-- Errors of failed jobs between two positions, the latest first. It skips the calls that flows have handled, and the
-- standalone flows that were compensated before undone_before.
-- It also skips the ordinary jobs in the tolerant batches, at any depth. A job is ordinary if it and the finished batches and flows in
-- between are not cleanup, hold nothing, owe no compensation, and cannot be in a failure branch. first and last bound tolerant_ids.
WITH tolerant AS (
    SELECT unnest(@tolerant_batches::int4[]) AS batch, unnest(@tolerant_ids::uuid[]) AS id, unnest(@tolerant_may_branch::bool[]) AS may_branch
), up AS (SELECT) -- sqlc accepts the nested query of this name only if it is also declared here
SELECT f.workflow_id, f.node, f.route, f.key, f.finished_at, left(COALESCE(f.error, ''), 1000)::text AS error,
       COALESCE(f.batch, 0)::int4 AS batch, COALESCE(f.flags, 0)::int4 AS flags
  FROM finished_jobs f
 WHERE f.workflow_id BETWEEN @first_id::uuid AND @last_id::uuid AND f.node <= @last_node::int4
   AND (COALESCE(f.flags, 0) & FlagCall() = 0 OR f.flags & FlagUsed() = 0)
   AND (COALESCE(f.flags, 0) & (FlagCleanup() | FlagHold() | FlagProducer() | FlagFlow()) <> 0
        OR (COALESCE(f.batch, 0), f.workflow_id) NOT IN (SELECT t.batch, t.id FROM tolerant t WHERE NOT t.may_branch))
   AND (COALESCE(f.flags, 0) & (FlagCleanup() | FlagHold() | FlagProducer()) <> 0 OR f.workflow_id NOT IN (SELECT t.id FROM tolerant t) OR NOT EXISTS (
        WITH RECURSIVE up AS (
            SELECT ARRAY[f.node] AS path, COALESCE(f.batch, 0) AS holder
            UNION ALL
            SELECT up.path || up.holder, n.holder FROM up CROSS JOIN LATERAL (
                SELECT b.parent AS holder, b.flags, b.state FROM batches b WHERE b.workflow_id = f.workflow_id AND b.node = up.holder
                UNION ALL
                SELECT COALESCE(i.batch, 0), COALESCE(i.flags, 0), StateEnded()::int2 FROM finished_jobs i
                 WHERE i.workflow_id = f.workflow_id AND i.node = up.holder AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
                LIMIT 1) n
             WHERE up.holder > 0 AND n.state = StateEnded() AND n.flags & (FlagCleanup() | FlagHold()) = 0
        )
        SELECT FROM up
         WHERE CASE WHEN (up.holder, f.workflow_id) NOT IN (SELECT t.batch, t.id FROM tolerant t) THEN false
                    WHEN (f.workflow_id IN (SELECT x.workflow_id FROM flows x WHERE x.mark_open AND x.workflow_id = ANY(@tolerant_ids::uuid[])))
                     AND EXISTS (SELECT FROM unnest(up.path) p (node)
                                  WHERE (SELECT x.mark_open FROM flows x WHERE x.workflow_id = f.workflow_id AND x.node = p.node)) THEN false
                    WHEN (up.holder, f.workflow_id) IN (SELECT t.batch, t.id FROM tolerant t WHERE NOT t.may_branch) THEN true
                    ELSE NOT EXISTS (SELECT FROM unnest(up.path) p (node)
                                      WHERE EXISTS (SELECT FROM edges e WHERE e.workflow_id = f.workflow_id AND e.child = p.node
                                                       AND e.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0)) END))
   AND (f.node > 1 OR COALESCE(f.flags, 0) & FlagFlow() = 0 OR f.finished_at >= COALESCE(sqlc.narg(undone_before)::timestamptz, '-infinity')
        OR NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = f.workflow_id AND x.node = f.node AND x.mark + 0 = MarkUndone() OFFSET 0)
        OR EXISTS (SELECT FROM workflows w WHERE w.id = f.workflow_id AND w.flags & FlagFlow() = 0 OFFSET 0))
   AND f.outcome = OutcomeFailed() AND f.outcome <> OutcomeSucceeded() AND (f.finished_at, f.workflow_id, f.node) < (@finished_at::timestamptz, @workflow_id::uuid, @node::int4)
   AND (f.finished_at, f.workflow_id, f.node) >= (@low_finished_at::timestamptz, @low_workflow_id::uuid, @low_node::int4)
   AND (@any_route::bool OR f.route = ANY(@routes::int4[]))
 ORDER BY f.finished_at DESC, f.workflow_id DESC, f.node DESC LIMIT @max_rows;
