-- The figures of a run's current execution. See "The current execution" in engine/views/DESIGN.md.

-- name: KeepRunEnds :exec
-- Records the idle period of finished runs that are about to be reopened, as an undone attempt of node 0.
-- A query that asks whether a run has had an attempt must exclude that node.
INSERT INTO attempts (workflow_id, finished_at, node, turn, attempt, how, undone_at)
SELECT w.id, w.finished_at, 0, w.life, 0, 10 + w.outcome, now()
  FROM unnest(@ids::uuid[]) r (id) JOIN workflows w ON w.id = ANY(ARRAY[r.id])
 WHERE w.finished_at IS NOT NULL
ON CONFLICT DO NOTHING;

-- name: BackdateRunEnd :exec
-- After a rerun, the idle period begins at the end of the last job that is kept. Each pair in discarded is the first node
-- of a range and the node after its last.
UPDATE attempts a SET finished_at = least(a.finished_at, coalesce(
           (SELECT max(f.finished_at) FROM finished_jobs f
             WHERE f.workflow_id = @id AND (f.started_at IS NOT NULL OR f.route < 0 AND f.outcome + 0 <> OutcomeSkipped())
               AND coalesce(f.flags, 0) & (FlagReplaced() | FlagCall()) = 0 AND width_bucket(f.node, @discarded::int4[]) % 2 = 0),
           (SELECT w.created_at FROM workflows w WHERE w.id = @id)))
 WHERE a.workflow_id = @id AND a.node = 0 AND a.turn = @life::int4;

-- name: RepairsOfRuns :many
-- The latest repair of each run that has had one, and the run's idle periods. top_node is 1 if that node stands for the
-- whole run, and otherwise 0. restarted_at is the latest rerun of the whole run.
SELECT r.id::uuid AS id, l.at, l.action, coalesce(l.node, 0)::int4 AS node, coalesce(l.author, '')::text AS author,
       p.starts::timestamptz[] AS idle_starts, p.ends::timestamptz[] AS idle_ends,
       (SELECT max(i.at) FROM audit i WHERE i.workflow_id = r.id AND i.action = 'rerun' AND i.node <= r.top_node)::timestamptz AS restarted_at
  FROM (SELECT u.id, u.top_node FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@top_nodes::int4[]) AS top_node) u
         WHERE EXISTS (SELECT FROM audit i WHERE i.workflow_id = u.id AND i.action IN ('retry', 'rerun', 'dismiss', 'skip') OFFSET 0) OFFSET 0) r
 CROSS JOIN LATERAL (SELECT i.at, i.action, i.node, i.author FROM audit i
                      WHERE i.workflow_id = r.id AND i.action || '' IN ('retry', 'rerun', 'dismiss', 'skip') ORDER BY i.id DESC LIMIT 1) l
 CROSS JOIN LATERAL (SELECT array_agg(i.finished_at) AS starts, array_agg(i.undone_at) AS ends FROM attempts i
                      WHERE i.workflow_id = r.id AND i.node <= r.top_node AND i.undone_at IS NOT NULL
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid) p;

-- name: RepairTimes :many
-- The times of the repairs among the newest max_rows entries of a run's audit log.
SELECT DISTINCT a.at FROM (SELECT i.at, i.action FROM audit i WHERE i.workflow_id = @id ORDER BY i.id DESC LIMIT @max_rows::int4) a
 WHERE a.action IN ('retry', 'rerun', 'dismiss', 'skip');

-- name: ReplacedRanges :many
SELECT a.first_node AS lo, (a.first_node + a.nodes - 1)::int4 AS hi FROM append_keys a
 WHERE a.workflow_id = @id AND a.by_node > 0 AND a.replaced AND a.nodes > 0
   AND EXISTS (SELECT FROM audit i WHERE i.workflow_id = @id AND i.action IN ('retry', 'rerun'))
 ORDER BY a.first_node;

-- name: BatchesWithReplacements :many
-- The batches that were replaced, or may have replaced members.
SELECT r.id::uuid AS id, b.node, b.outcome, b.flags, b.details
  FROM (SELECT u.id FROM unnest(@ids::uuid[]) u (id) WHERE EXISTS (SELECT FROM append_keys a WHERE a.workflow_id = u.id AND a.replaced OFFSET 0) OFFSET 0) r
 CROSS JOIN LATERAL (
    SELECT i.node, i.outcome, i.flags, i.details FROM batches i WHERE i.workflow_id = r.id AND (i.details IS NOT NULL OR i.flags & FlagBatchReplaced() <> 0)
    UNION ALL
    SELECT 0, w.outcome, 0, w.details FROM workflows w WHERE w.id = r.id OFFSET 0) b;

-- name: OpenProducers :many
-- The unfinished producers of batches, of which the caller knows the number. state is as in NodeStates, ignoring leases.
SELECT r.ord::int4 AS ord, j.node, (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@producers::int4[]) AS producers) r
 CROSS JOIN LATERAL (SELECT i.node, i.state, i.run_at, i.attempt FROM jobs i
                      WHERE i.workflow_id = r.id AND i.node > r.node AND i.batch + 0 = r.node AND i.flags & (FlagProducer() | FlagReplaced()) = FlagProducer()
                      ORDER BY i.node LIMIT r.producers) j;

-- name: HoldingNodes :many
-- The failed nodes in a range whose continuations are waiting for a decision. A batch has route 0.
SELECT n.node::int4 AS node, n.route::int4 AS route FROM (
    SELECT b.node, 0 AS route FROM batches b
     WHERE b.workflow_id = @id AND b.node BETWEEN @lo::int4 AND @hi::int4 AND b.outcome = OutcomeFailed() AND b.flags & FlagHold() <> 0
    UNION ALL
    SELECT f.node, f.route FROM finished_jobs f
     WHERE f.workflow_id = @id AND f.node BETWEEN @lo::int4 AND @hi::int4 AND f.outcome + 0 = OutcomeFailed() AND f.flags & FlagHold() <> 0 OFFSET 0) n
 WHERE EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.parent = n.node AND e.on_set & 2 = 0
                  AND (EXISTS (SELECT FROM jobs j WHERE j.workflow_id = @id AND j.node = e.child AND j.state + 0 = StateBlocked() OFFSET 0)
                    OR EXISTS (SELECT FROM batches c WHERE c.workflow_id = @id AND c.node = e.child AND c.state + 0 = StateBlocked() OFFSET 0)) OFFSET 0)
 LIMIT @max_rows::int4;

-- name: UnsuccessfulGraphsAmong :many
-- Those of some runs that have failed or are unfinished, without standalone jobs and flows.
SELECT w.* FROM workflows w WHERE w.id = ANY(@ids::uuid[]) AND w.outcome + 0 IN (OutcomeNone(), OutcomeFailed()) AND w.flags & FlagFlow() = 0;

-- name: PlannedJobsByRange :many
-- Counts the jobs that some selections match, by range of numbers as in GroupCounts. See model.JobSelection.
SELECT width_bucket(s.node, @range_starts::int4[]) AS range, s.after_failure::bool AS after_failure, count(*) AS jobs,
       count(*) FILTER (WHERE s.has_succeeded) AS succeeded
  FROM (SELECT f.node, bool_and(r.after_failure) AS after_failure, bool_or(f.outcome = OutcomeSucceeded() AND f.route > 0) AS has_succeeded
          FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi, unnest(@batches::int4[]) AS batch,
                       unnest(@restarts::bool[]) AS restarts, unnest(@after_failures::bool[]) AS after_failure,
                       unnest(@waitings::bool[]) AS waiting) r
         CROSS JOIN LATERAL (
            (SELECT i.node, i.outcome, i.route FROM finished_jobs i
             WHERE i.workflow_id = @id AND i.node BETWEEN r.lo AND r.hi AND coalesce(i.flags, 0) & FlagLeftOut() = 0
               AND (r.batch < 0 OR i.batch = r.batch AND i.node NOT IN (SELECT unnest(@decided::int4[])))
               AND (r.restarts OR i.outcome + 0 <> OutcomeSucceeded() AND coalesce(i.flags, 0) & FlagSelfSkipped() = 0)
               AND (NOT r.waiting OR i.flags & FlagStopped() <> 0 AND i.node NOT IN (SELECT unnest(@planned::int4[]))) OFFSET 0)
            UNION ALL
            (SELECT j.node, 0::int2, j.route FROM jobs j
              WHERE r.waiting AND j.workflow_id = @id AND j.node BETWEEN r.lo AND r.hi AND j.state + 0 = StateBlocked()
                AND coalesce(j.flags, 0) & (FlagLeftOut() | FlagCall() | FlagParked()) = 0 OFFSET 0)) f
         GROUP BY 1) s
 GROUP BY 1, 2;

-- name: LastJobsWithin :many
-- The jobs of the current execution that finished last in a period, the latest first.
SELECT f.node FROM (
    SELECT i.node, i.finished_at FROM finished_jobs i
     WHERE i.workflow_id = @id AND (i.started_at IS NOT NULL OR i.route < 0 AND i.outcome + 0 <> OutcomeSkipped())
       AND coalesce(i.flags, 0) & (FlagReplaced() | FlagCall()) = 0 OFFSET 0) f
 WHERE f.finished_at > @after::timestamptz AND f.finished_at <= @until::timestamptz
 ORDER BY f.finished_at DESC, f.node DESC LIMIT @max_rows::int4;
