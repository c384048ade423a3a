-- Retries and reruns of large batches, and repairs of the batches of flows. dag.PendingReset explains independent and connected members.

-- name: ConnectedNodes :many
-- The connected nodes in some ranges of numbers, with their batches. A node may be listed more than once.
WITH r AS (
    SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi
), linked AS (
    SELECT e.child AS node FROM r CROSS JOIN LATERAL (SELECT i.child FROM edges i WHERE i.workflow_id = @id AND i.child BETWEEN r.lo AND r.hi OFFSET 0) e
    UNION
    SELECT e.parent FROM r CROSS JOIN LATERAL (SELECT i.parent FROM edges i WHERE i.workflow_id = @id AND i.parent BETWEEN r.lo AND r.hi OFFSET 0) e
    UNION
    SELECT a.by_node FROM r CROSS JOIN LATERAL (SELECT i.by_node FROM append_keys i WHERE i.workflow_id = @id AND i.by_node BETWEEN r.lo AND r.hi OFFSET 0) a
)
SELECT l.node::int4 AS node, n.batch::int4 AS batch FROM linked l CROSS JOIN LATERAL (
    SELECT j.batch FROM jobs j WHERE j.workflow_id = @id AND j.node = l.node
    UNION ALL
    SELECT f.batch FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = l.node
    LIMIT 1) n
UNION ALL
SELECT n.node, n.batch FROM r CROSS JOIN LATERAL (
    SELECT j.node, j.batch FROM jobs j WHERE j.workflow_id = @id AND j.node BETWEEN r.lo AND r.hi AND j.route + 0 < 0
    UNION ALL
    SELECT f.node, f.batch FROM finished_jobs f WHERE f.workflow_id = @id AND f.node BETWEEN r.lo AND r.hi AND f.route < 0
    UNION ALL
    SELECT b.node, b.parent FROM batches b WHERE b.workflow_id = @id AND b.node BETWEEN r.lo AND r.hi
    OFFSET 0) n;

-- name: CountReplaceable :many
-- The jobs in some ranges that are not marked as replaced yet, by batch and outcome; 0 stands for the open ones.
-- under_way is one of those that is released, or 0.
SELECT n.batch::int4 AS batch, n.outcome::int2 AS outcome, count(*)::int4 AS jobs, coalesce(min(n.node) FILTER (WHERE n.is_under_way), 0)::int4 AS under_way
  FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r CROSS JOIN LATERAL (
    SELECT j.node, j.batch, OutcomeNone()::int2 AS outcome,
           j.route + 0 > 0 AND coalesce(j.flags, 0) & FlagReplaced() = 0 AND (j.state + 0 = StateReleased() OR coalesce(j.flags, 0) & (FlagReleased() | FlagParked()) <> 0) AS is_under_way
      FROM jobs j WHERE j.workflow_id = @id AND j.node BETWEEN r.lo AND r.hi
    UNION ALL
    SELECT f.node, f.batch, f.outcome, false FROM finished_jobs f
     WHERE f.workflow_id = @id AND f.node BETWEEN r.lo AND r.hi AND coalesce(f.flags, 0) & FlagReplaced() = 0
    OFFSET 0) n
 GROUP BY 1, 2 ORDER BY 1, 2;

-- name: NoteRetriedLater :exec
UPDATE cascades c SET retried_at = clock_timestamp(), excepted = @excepted::int4[]
 WHERE c.workflow_id = @id AND c.node = @batch::int4;

-- name: MembersToReset :many
-- The next members that a pending reset may concern: those up to last_replaced, and the due ones. Due are those in the
-- range of its restart, the skipped and the stopped ones, and those that had failed or were cancelled when the retry came.
WITH c AS (SELECT x.retried_at, coalesce(x.excepted, '{}') AS excepted FROM cascades x WHERE x.workflow_id = @id AND x.node = @batch::int4)
SELECT m.node::int4 AS node, m.is_due::bool AS is_due, (
           EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.child = m.node OFFSET 0)
        OR m.flags & FlagChildren() <> 0 AND EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.parent = m.node AND e.child <= @last_child::int4 OFFSET 0)
        OR EXISTS (SELECT FROM append_keys a WHERE a.workflow_id = @id AND a.by_node = m.node OFFSET 0))::bool AS is_connected,
       (m.node IN (SELECT unnest(c.excepted) FROM c))::bool AS is_excepted
  FROM (
    (SELECT d.node, d.flags, d.is_due FROM (
        SELECT f.node, coalesce(f.flags, 0) AS flags,
               f.node BETWEEN @restart_from::int4 AND @restart_to::int4 OR f.outcome + 0 = OutcomeSkipped() OR coalesce(f.flags, 0) & FlagStopped() <> 0
                   OR f.outcome + 0 <> OutcomeSucceeded() AND coalesce(f.finished_at <= (SELECT c.retried_at FROM c), false) AS is_due
          FROM finished_jobs f
         WHERE f.workflow_id = @id AND f.node BETWEEN @low::int4 AND @high::int4 AND f.batch = @batch::int4 AND f.route > 0 AND coalesce(f.flags, 0) & FlagReplaced() = 0) d
      WHERE d.node <= @last_replaced::int4 OR d.is_due ORDER BY d.node LIMIT @lim)
    UNION ALL
    (SELECT j.node, coalesce(j.flags, 0), false FROM jobs j
      WHERE j.workflow_id = @id AND j.node BETWEEN @low::int4 AND least(@high::int4, @last_replaced::int4) AND j.batch = @batch::int4 AND j.route + 0 > 0
      ORDER BY j.node LIMIT @lim)
) m ORDER BY m.node LIMIT @lim;

-- name: RenameReplaced :exec
-- Does what ReplaceAdditions has left undone, for a range of the members of a large batch.
WITH named AS (
    SELECT greatest(a.first_node, @low::int4) AS lo, least(a.first_node + a.nodes - 1, @high::int4) AS hi FROM append_keys a
     WHERE a.workflow_id = @id AND a.replaced AND a.first_node > @batch::int4 AND a.first_node <= @high::int4 AND a.first_node + a.nodes > @low::int4
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), name = left(j.name, 45) || '~' || j.node
      FROM named n WHERE j.workflow_id = @id AND j.node BETWEEN n.lo AND n.hi AND j.node BETWEEN @low::int4 AND @high::int4
       AND j.batch + 0 = @batch::int4 AND coalesce(j.name, '') <> '' AND coalesce(j.name, '') NOT LIKE '%~' || j.node
)
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), name = left(f.name, 45) || '~' || f.node
  FROM named n WHERE f.workflow_id = @id AND f.node BETWEEN n.lo AND n.hi AND f.node BETWEEN @low::int4 AND @high::int4
   AND f.batch + 0 = @batch::int4 AND coalesce(f.name, '') <> '' AND coalesce(f.name, '') NOT LIKE '%~' || f.node;

-- name: SetOptions :exec
-- Of jobs that have ended or have not.
WITH r AS (
    SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@opts::bytea[]) AS opts
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), opts = r.opts FROM r WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
)
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), opts = r.opts FROM r WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node;

-- name: SucceededByKind :many
-- The plain jobs that have succeeded, and are neither replaced nor left out, in some ranges or at any depth in some batches.
WITH RECURSIVE inside AS (
    SELECT unnest(@batches::int4[]) AS node, unnest(@batch_los::int4[]) AS lo, unnest(@batch_his::int4[]) AS hi
    UNION
    SELECT b.node, b.lo, b.hi FROM inside o
     CROSS JOIN LATERAL (SELECT i.node, i.lo, i.hi FROM batches i WHERE i.workflow_id = @id AND i.node BETWEEN o.lo AND o.hi AND i.parent = o.node OFFSET 0) b
), ranges AS (
    SELECT o.node AS batch, o.lo, o.hi FROM inside o
    UNION ALL
    SELECT NULL, unnest(@los::int4[]), unnest(@his::int4[])
), counted AS (
    SELECT f.route, count(DISTINCT f.node) AS jobs FROM ranges r CROSS JOIN LATERAL (
        SELECT i.node, i.route FROM finished_jobs i
         WHERE i.workflow_id = @id AND i.node BETWEEN r.lo AND r.hi AND (r.batch IS NULL OR i.batch = r.batch)
           AND i.outcome + 0 = OutcomeSucceeded() AND i.route > 0 AND coalesce(i.flags, 0) & (FlagLeftOut() | FlagReplaced() | FlagFlow()) = 0 OFFSET 0) f
     GROUP BY f.route
)
SELECT (SELECT t.kind FROM routes t WHERE t.id = c.route)::text AS kind, c.jobs::int8 AS jobs FROM counted c;

-- name: BatchesOfCallsFrom :many
-- The batches among the calls of flows from a place on.
SELECT b.workflow_id, b.node, b.lo, b.hi
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@places::int4[]) AS place) r
 CROSS JOIN LATERAL (SELECT i.child FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node AND i.place >= r.place AND i.child IS NOT NULL OFFSET 0) c
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.lo, i.hi FROM batches i WHERE i.workflow_id = r.id AND i.node = c.child LIMIT 1) b;

-- name: OpenRepairs :many
SELECT node FROM batches WHERE workflow_id = @id AND flags & FlagBatchDetached() <> 0 AND state + 0 <> StateEnded();

-- name: SetAnswer :exec
UPDATE calls SET answer = @answer WHERE workflow_id = @id AND node = @flow AND child = @batch::int4;

-- name: KeptAnswer :many
SELECT c.answer FROM batches b
 CROSS JOIN LATERAL (SELECT i.answer FROM calls i WHERE i.workflow_id = b.workflow_id AND i.node = b.parent AND i.child = b.node OFFSET 0) c
 WHERE b.workflow_id = @id AND b.node = @batch AND c.answer IS NOT NULL;

-- name: JobsThatHaveWorked :many
-- Those of some jobs that have a stored step, or have ended in an attempt, now or before a repair (KeepEnds).
-- See internal/payload/failedstep for chr(21).
SELECT r.node::int4 AS node FROM (SELECT unnest(@nodes::int4[]) AS node) r
 WHERE EXISTS (SELECT FROM steps s WHERE s.workflow_id = @id AND s.node = r.node AND ascii(s.name) <> 21 OFFSET 0)
    OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = r.node AND f.started_at IS NOT NULL OFFSET 0)
    OR EXISTS (SELECT FROM attempts a WHERE a.workflow_id = @id AND a.node = r.node AND a.undone_at IS NOT NULL AND a.started_at IS NOT NULL OFFSET 0);

-- name: SetSkipReasons :exec
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), error = @reason::text, error_codes = ''
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node;
