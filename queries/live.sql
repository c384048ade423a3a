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
-- Errors of failed jobs between two positions, the latest first. It skips the calls that flows have handled, and the ordinary
-- members of the tolerant batches.
SELECT f.workflow_id, f.node, f.route, f.key, f.finished_at, left(COALESCE(f.error, ''), 1000)::text AS error,
       COALESCE(f.batch, 0)::int4 AS batch, COALESCE(f.flags, 0)::int4 AS flags
  FROM finished_jobs f
 WHERE f.workflow_id BETWEEN @first_id::uuid AND @last_id::uuid AND f.node <= @last_node::int4
   AND (COALESCE(f.flags, 0) & FlagCall() = 0 OR f.flags & FlagUsed() = 0)
   AND (COALESCE(f.flags, 0) & (FlagCleanup() | FlagHold() | FlagProducer() | FlagFlow()) <> 0
        OR (COALESCE(f.batch, 0), f.workflow_id) NOT IN (SELECT unnest(@tolerant_batches::int4[]), unnest(@tolerant_ids::uuid[])))
   AND f.outcome = OutcomeFailed() AND f.outcome <> OutcomeSucceeded() AND (f.finished_at, f.workflow_id, f.node) < (@finished_at::timestamptz, @workflow_id::uuid, @node::int4)
   AND (f.finished_at, f.workflow_id, f.node) >= (@low_finished_at::timestamptz, @low_workflow_id::uuid, @low_node::int4)
   AND (@any_route::bool OR f.route = ANY(@routes::int4[]))
 ORDER BY f.finished_at DESC, f.workflow_id DESC, f.node DESC LIMIT @max_rows;
