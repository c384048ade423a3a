-- The facts from which package outofdate decides which results predate a repair.

-- name: RunsAffectedByRepairs :many
-- The graphs among some runs that were repaired, or that have a wait for a repaired run. No other run can be out of date.
SELECT r.id::uuid FROM unnest(@ids::uuid[]) r (id)
 WHERE EXISTS (SELECT FROM workflows w WHERE w.id = r.id OFFSET 0)
   AND EXISTS (SELECT FROM (SELECT r.id AS run UNION ALL (SELECT i.target FROM run_waits i WHERE i.workflow_id = r.id OFFSET 0)) t
                WHERE EXISTS (SELECT FROM audit a WHERE a.workflow_id = t.run AND a.action IN ('retry', 'rerun', 'dismiss', 'skip') OFFSET 0) OFFSET 0);

-- name: MayBeOutOfDate :one
-- Whether a job is a wait for another run, or has a parent in a repaired run.
SELECT (EXISTS (SELECT FROM run_waits w WHERE w.workflow_id = @id AND w.node = @node::int4)
     OR EXISTS (SELECT FROM audit a WHERE a.workflow_id = @id AND a.action IN ('retry', 'rerun', 'dismiss', 'skip'))
    AND EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.child = @node::int4))::bool;

-- name: RecentlyRepairedRuns :many
-- The graphs that were repaired during the last day, latest first. The first condition is that of the index audit_by_time.
SELECT r.workflow_id::uuid
  FROM (SELECT a.workflow_id, max(a.at) AS at FROM audit a
         WHERE a.action NOT IN ('append', 'signal', 'signal not taken', 'signal dropped') AND a.at > now() - interval '1 day'
           AND a.action IN ('retry', 'rerun', 'dismiss', 'skip')
         GROUP BY a.workflow_id ORDER BY 2 DESC OFFSET 0) r
 WHERE EXISTS (SELECT FROM workflows w WHERE w.id = r.workflow_id OFFSET 0)
 ORDER BY r.at DESC LIMIT @max_rows::int4;

-- name: ResetParents :many
-- The reset nodes that have children. finished_at is infinity for an unfinished batch. Unfinished jobs are omitted.
SELECT b.node, coalesce(b.finished_at, 'infinity')::timestamptz AS finished_at FROM batches b
 WHERE b.workflow_id = @id AND b.life > 0 AND b.flags & FlagChildren() <> 0
UNION ALL
SELECT f.node, f.finished_at FROM finished_jobs f WHERE f.workflow_id = @id AND f.life > 0 AND f.flags & FlagChildren() <> 0
 LIMIT @max_rows::int4;

-- name: ReadersOf :many
-- The nodes that can read the results of some sources: their children, with each wait replaced by its own children.
-- A failure edge passes no result, and a node that needs only some of its parents reads the one that released it.
-- first_started_at is set for a batch that was never reset, and so has no older work.
WITH RECURSIVE reached AS (
    SELECT r.node AS source, r.node, true AS passes_on, false AS has_result, false AS is_open, NULL::timestamptz AS first_started_at
      FROM (SELECT unnest(@sources::int4[]) AS node) r
    UNION
    SELECT p.source, e.child, c.is_wait, c.has_result, c.is_open, c.first_started_at FROM reached p
     CROSS JOIN LATERAL (SELECT i.child FROM edges i WHERE p.passes_on AND i.workflow_id = @id AND i.parent = p.node AND i.on_set & 1 <> 0 OFFSET 0) e
     CROSS JOIN LATERAL (
        SELECT f.join_k, f.released_by, f.route < 0 AS is_wait, f.outcome = OutcomeSucceeded() OR coalesce(f.flags, 0) & FlagSelfSkipped() <> 0 AS has_result, false AS is_open,
               NULL::timestamptz AS first_started_at
          FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = e.child AND coalesce(f.flags, 0) & FlagReplaced() = 0
        UNION ALL
        SELECT b.join_k, b.released_by, false, b.outcome = OutcomeSucceeded(), b.state <> StateEnded(), CASE WHEN b.life = 0 THEN b.started_at END
          FROM batches b WHERE b.workflow_id = @id AND b.node = e.child AND b.flags & FlagBatchReplaced() = 0
        UNION ALL
        SELECT j.join_k, j.released_by, j.route < 0, false, true, NULL FROM jobs j WHERE j.workflow_id = @id AND j.node = e.child
        LIMIT 1) c
     WHERE coalesce(c.join_k, 0) = 0 OR c.released_by = p.node
)
SELECT reached.source::int4 AS source, reached.node::int4 AS node, reached.has_result::bool AS has_result, reached.is_open::bool AS is_open,
       reached.first_started_at::timestamptz AS first_started_at
  FROM reached WHERE NOT reached.passes_on LIMIT @max_rows::int4;

-- name: StartsOfKeptWork :many
-- When the oldest work that each job keeps was started: a successful attempt, or a stored step. A flow also has its first
-- call, unless that is large. Batches have no row. ready_at is the current time for a job that is due or running.
-- A job that somebody skipped before any attempt keeps no work.
-- started_at is computed from a worker's durations, so run_at bounds it. See internal/payload/failedstep for chr(21).
SELECT r.node::int4 AS node, (CASE WHEN w.is_ready THEN now() END)::timestamptz AS ready_at,
       least(w.started_at, (SELECT min(s.stored_at - s.ran_us * interval '1 microsecond') FROM steps s
                             WHERE s.workflow_id = @id AND s.node = r.node AND ascii(s.name) <> 21 AND NOT w.is_dismissed))::timestamptz AS started_at,
       (SELECT c.body FROM calls c
         WHERE c.workflow_id = @id AND c.node = r.node AND c.place = 0 AND octet_length(c.body) <= 8192 AND NOT w.is_dismissed)::bytea AS first_call
  FROM (SELECT unnest(@nodes::int4[]) AS node) r CROSS JOIN LATERAL (
    SELECT false AS is_ready, f.outcome = OutcomeSucceeded() AND f.started_at IS NULL AS is_dismissed,
           CASE WHEN f.outcome = OutcomeSucceeded() OR f.flags & FlagSelfSkipped() <> 0 AND (f.started_at IS NOT NULL OR f.attempt > 0) THEN greatest(f.run_at, coalesce(f.started_at, f.finished_at)) END AS started_at
      FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = r.node AND f.route > 0 AND coalesce(f.flags, 0) & FlagReplaced() = 0
    UNION ALL
    SELECT j.state = StateReleased() AND j.run_at <= now(), false, NULL FROM jobs j WHERE j.workflow_id = @id AND j.node = r.node
    LIMIT 1) w;

-- name: BatchesFrom :one
-- The batches of a run from a node on, in order, without replaced ones.
SELECT array_agg(b.node ORDER BY b.node)::int4[] AS nodes, array_agg(b.parent ORDER BY b.node)::int4[] AS parents,
       array_agg(b.lo ORDER BY b.node)::int4[] AS los, array_agg(b.hi ORDER BY b.node)::int4[] AS his
  FROM batches b WHERE b.workflow_id = @id AND b.node >= @first_node::int4 AND b.flags & FlagBatchReplaced() = 0;

-- name: StartsOfKeptMembers :one
-- StartsOfKeptWork for the jobs with a result in some ranges, without first calls. It returns the earliest start for each batch,
-- unless that is not before started_before. In most repaired batches it is not, and nothing has to be sorted.
SELECT array_agg(m.batch)::int4[] AS batches, array_agg(m.started_at)::timestamptz[] AS starts
  FROM (SELECT w.batch, min(w.started_at) AS started_at
          FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r CROSS JOIN LATERAL (
            SELECT f.batch, greatest(f.run_at, coalesce(f.started_at, f.finished_at)) AS started_at FROM finished_jobs f
             WHERE f.workflow_id = @id AND f.node BETWEEN r.lo AND r.hi AND f.route > 0 AND coalesce(f.flags, 0) & FlagReplaced() = 0
               AND greatest(f.run_at, coalesce(f.started_at, f.finished_at)) < @started_before::timestamptz
               AND (f.outcome + 0 = OutcomeSucceeded() OR f.flags & FlagSelfSkipped() <> 0 AND (f.started_at IS NOT NULL OR f.attempt > 0))
            UNION ALL
            SELECT f.batch, s.started_at
              FROM (SELECT i.node, min(i.stored_at - i.ran_us * interval '1 microsecond') AS started_at FROM steps i
                     WHERE i.workflow_id = @id AND i.node BETWEEN r.lo AND r.hi AND ascii(i.name) <> 21 GROUP BY i.node) s
             CROSS JOIN LATERAL (SELECT i.batch FROM finished_jobs i
                                  WHERE i.workflow_id = @id AND i.node = s.node AND coalesce(i.flags, 0) & FlagReplaced() = 0
                                    AND (i.outcome + 0 = OutcomeSucceeded() AND i.started_at IS NOT NULL OR i.flags & FlagSelfSkipped() <> 0) LIMIT 1) f
            OFFSET 0) w
         WHERE coalesce(w.batch, 0) > 0 AND w.started_at < @started_before::timestamptz GROUP BY w.batch) m;

-- name: FirstCallsOfKeptMembers :many
-- The first calls of the flows with a result in some ranges, unless they are large.
SELECT coalesce(f.batch, 0)::int4 AS batch, c.body::bytea AS body
  FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (SELECT i.node, i.body FROM calls i
                      WHERE i.workflow_id = @id AND i.node BETWEEN r.lo AND r.hi AND i.place = 0 AND octet_length(i.body) <= 8192 OFFSET 0) c
 CROSS JOIN LATERAL (SELECT i.batch FROM finished_jobs i
                      WHERE i.workflow_id = @id AND i.node = c.node AND coalesce(i.flags, 0) & (FlagReplaced() | FlagCall()) = 0
                        AND (i.outcome + 0 = OutcomeSucceeded() AND i.started_at IS NOT NULL OR i.flags & FlagSelfSkipped() <> 0) LIMIT 1) f
 LIMIT @max_rows::int4;

-- name: LastChanges :many
-- When a reset job last produced a result, for each node that is or contains such a job. Node 0 is the run.
-- It examines only the last max_members reset jobs of each batch, so the time can be a lower bound.
WITH RECURSIVE inside AS (
    SELECT r.node AS top, CASE WHEN r.node = 0 THEN 0 ELSE b.node END AS batch, coalesce(b.lo, r.node) AS lo,
           CASE WHEN r.node = 0 THEN 2147483647 ELSE coalesce(b.hi, r.node) END AS hi
      FROM (SELECT unnest(@nodes::int4[]) AS node) r
      LEFT JOIN LATERAL (SELECT i.node, i.lo, i.hi FROM batches i WHERE i.workflow_id = @id AND i.node = r.node LIMIT 1) b ON true
    UNION ALL
    SELECT o.top, b.node, b.lo, b.hi FROM inside o CROSS JOIN LATERAL (
        SELECT i.node, i.lo, i.hi FROM batches i WHERE i.workflow_id = @id AND i.node BETWEEN o.lo AND o.hi AND i.parent = o.batch AND i.life > 0 OFFSET 0) b
)
SELECT o.top::int4 AS node, max(m.finished_at)::timestamptz AS changed_at
  FROM inside o CROSS JOIN LATERAL (
    SELECT f.outcome, f.flags, f.finished_at FROM finished_jobs f
     WHERE f.workflow_id = @id AND f.node BETWEEN o.lo AND o.hi AND f.life > 0 AND (o.batch IS NULL OR coalesce(f.batch, 0) = o.batch)
     ORDER BY f.node DESC LIMIT @max_members::int4) m
 WHERE (m.outcome = OutcomeSucceeded() OR m.flags & FlagSelfSkipped() <> 0) AND coalesce(m.flags, 0) & FlagReplaced() = 0
 GROUP BY o.top;

-- name: WaitsBeforeRepairs :many
-- The waits that succeeded before the other run was repaired. Calls of flows and replaced waits are omitted, because they cannot be rerun.
SELECT w.node, ended.finished_at, w.target::uuid AS target,
       (CASE WHEN w.path = '' THEN w.target_node ELSE coalesce(heddle_node_at(w.target, w.path), -1) END)::int4 AS target_node
  FROM (SELECT i.node, i.target, i.target_node, i.path FROM run_waits i WHERE i.workflow_id = @id OFFSET 0) w
 CROSS JOIN LATERAL (SELECT f.finished_at FROM finished_jobs f
                      WHERE f.workflow_id = @id AND f.node = w.node AND f.outcome + 0 = OutcomeSucceeded() AND coalesce(f.flags, 0) & (FlagReplaced() | FlagCall()) = 0 LIMIT 1) ended
 WHERE EXISTS (SELECT FROM audit a WHERE a.workflow_id = w.target AND a.action IN ('retry', 'rerun', 'dismiss', 'skip') AND a.at > ended.finished_at OFFSET 0)
 LIMIT @max_rows::int4;

-- name: DetachedCalls :many
-- The repaired batches whose flows still remember an earlier result.
SELECT b.node, b.parent AS flow, c.place, c.answer FROM batches b
 CROSS JOIN LATERAL (SELECT i.place, i.answer FROM calls i WHERE i.workflow_id = @id AND i.node = b.parent AND i.child = b.node LIMIT 1) c
 WHERE b.workflow_id = @id AND b.life > 0 AND b.flags & FlagBatchDetached() <> 0 ORDER BY b.node LIMIT @max_rows::int4;

-- name: CallsAfter :many
SELECT c.place, c.body FROM calls c WHERE c.workflow_id = @id AND c.node = @flow::int4 AND c.place > @place::int4 ORDER BY c.place LIMIT @max_rows::int4;

-- name: PathsOfCurrentNodes :many
-- The paths of some nodes, except those inside a call that its flow has discarded. A node without a name appears as "kind#number".
-- A standalone flow is not part of paths.
WITH RECURSIVE up AS (
    SELECT r.node, r.node AS next, ''::text COLLATE "C" AS path FROM (SELECT unnest(@nodes::int4[]) AS node) r
    UNION ALL
    SELECT up.node, coalesce(n.parent, 0),
           CASE WHEN up.next = 1 AND EXISTS (SELECT FROM workflows w WHERE w.id = @id AND w.flags & FlagFlow() <> 0) THEN up.path
                ELSE '/' || coalesce(nullif(n.name, ''), coalesce((SELECT t.kind FROM routes t WHERE t.id = n.route), 'batch') || '#' || up.next) || up.path END
      FROM up CROSS JOIN LATERAL (
        SELECT b.parent, b.name, b.flags, NULL::int4 AS route FROM batches b WHERE b.workflow_id = @id AND b.node = up.next
        UNION ALL
        SELECT f.batch, f.name, f.flags, f.route FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = up.next
        UNION ALL
        SELECT j.batch, j.name, j.flags, j.route FROM jobs j WHERE j.workflow_id = @id AND j.node = up.next
        LIMIT 1) n
     WHERE up.next > 0 AND (coalesce(n.flags, 0) & FlagCall() = 0
                            OR EXISTS (SELECT FROM calls c WHERE c.workflow_id = @id AND c.node = n.parent AND c.child = up.next OFFSET 0))
)
SELECT up.node::int4 AS node, substr(up.path, 2)::text AS path FROM up WHERE up.next = 0 ORDER BY 1;

-- name: WorkDownstreamOf :many
-- The jobs and batches that the results of some nodes reach, along edges and through enclosing batches, nearest first.
WITH RECURSIVE down AS (
    SELECT r.node, false AS by_edge FROM (SELECT unnest(@nodes::int4[]) AS node) r
    UNION
    SELECT n.node, n.by_edge FROM down d CROSS JOIN LATERAL (
        SELECT e.child AS node, true AS by_edge FROM edges e WHERE e.workflow_id = @id AND e.parent = d.node AND e.on_set & 1 <> 0
        UNION ALL
        SELECT b.parent, false FROM batches b WHERE b.workflow_id = @id AND b.node = d.node
        UNION ALL
        SELECT f.batch, false FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = d.node
        UNION ALL
        SELECT j.batch, false FROM jobs j WHERE j.workflow_id = @id AND j.node = d.node
        OFFSET 0) n
     WHERE n.node > 0
)
SELECT d.node::int4 AS node, n.is_blocked::bool AS is_blocked FROM down d CROSS JOIN LATERAL (
    SELECT b.state = StateBlocked() AS is_blocked FROM batches b WHERE b.workflow_id = @id AND b.node = d.node
    UNION ALL
    SELECT false FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = d.node AND f.route > 0
    UNION ALL
    SELECT j.state = StateBlocked() FROM jobs j WHERE j.workflow_id = @id AND j.node = d.node AND j.route + 0 > 0
    LIMIT 1) n
 WHERE d.by_edge LIMIT @max_rows::int4;
