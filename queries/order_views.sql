-- What views and plans read to explain the order of jobs after a failure, a cancel or a repair.

-- name: OrderAncestry :many
-- A node and the batches and flows around it, the innermost first. blocker is 0 unless the node is a waiter.
WITH RECURSIVE up AS (
    SELECT 0::int4 AS node, @node::int4 AS parent, false AS is_batch, OutcomeNone()::int2 AS outcome, 0::int4 AS flags, 0::int2 AS order_flags, 0 AS depth
    UNION ALL
    SELECT up.parent, coalesce(n.parent, 0), n.is_batch, n.outcome, coalesce(n.flags, 0), coalesce(n.order_flags, 0::int2), up.depth + 1 FROM up CROSS JOIN LATERAL (
        SELECT b.parent, true AS is_batch, b.outcome, b.flags, b.order_flags FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = up.parent
        UNION ALL
        SELECT j.batch, false, OutcomeNone()::int2, j.flags, j.order_flags FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node = up.parent
        UNION ALL
        SELECT f.batch, false, f.outcome, f.flags, f.order_flags FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = up.parent
        LIMIT 1) n
     WHERE up.parent <> 0
)
SELECT up.node::int4 AS node, up.is_batch::bool AS is_batch, up.outcome::int2 AS outcome, up.flags::int4 AS flags,
       (up.order_flags & FlagObsolete() <> 0)::bool AS is_obsolete, (up.order_flags & FlagRetryOwed() <> 0)::bool AS is_retry_owed,
       coalesce((SELECT w.blocker FROM waiters w WHERE w.workflow_id = @workflow_id AND w.node = up.node), 0)::int4 AS blocker
  FROM up WHERE up.depth > 0 ORDER BY up.depth;

-- name: UnmetParent :many
-- The first parent whose outcome does not meet the condition of its edge to a node. There is no row if the node is a join
-- that can do without such parents. It reads at most max_edges edges.
WITH incoming AS (
    SELECT i.parent, i.on_set FROM edges i WHERE i.workflow_id = @workflow_id AND i.child = @node LIMIT @max_edges::int4
), unmet AS (
    SELECT e.parent, e.on_set, p.outcome FROM incoming e CROSS JOIN LATERAL (
        SELECT f.outcome, f.flags FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = e.parent
        UNION ALL
        SELECT b.outcome, b.flags FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = e.parent
        LIMIT 1) p
     WHERE p.outcome <> OutcomeNone() AND p.outcome & e.on_set = 0 AND NOT (p.outcome = OutcomeFailed() AND coalesce(p.flags, 0) & FlagHold() <> 0)
), own AS (
    SELECT f.join_k FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = @node
    UNION ALL
    SELECT b.join_k FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = @node
)
SELECT u.parent::int4 AS parent, u.on_set::int2 AS on_set, u.outcome::int2 AS outcome FROM unmet u
 WHERE NOT EXISTS (SELECT FROM own o WHERE o.join_k BETWEEN 1 AND (SELECT count(*) FROM incoming) - (SELECT count(*) FROM unmet))
 ORDER BY u.parent LIMIT 1;

-- name: NodePath :one
-- The path of a node. It is empty if the node or a batch around it has no name. A standalone flow is not part of paths.
WITH RECURSIVE up AS (
    SELECT @node::int4 AS parent, ''::text AS path, 0 AS depth
    UNION ALL
    SELECT coalesce(n.parent, 0), '/' || nullif(n.name, '') || up.path, up.depth + 1 FROM up CROSS JOIN LATERAL (
        SELECT b.parent, b.name FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = up.parent
        UNION ALL
        SELECT j.batch, j.name FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node = up.parent
        UNION ALL
        SELECT f.batch, f.name FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = up.parent
        LIMIT 1) n
     WHERE up.parent > 1 OR up.parent = 1 AND NOT EXISTS (SELECT FROM workflows w WHERE w.id = @workflow_id AND w.flags & FlagFlow() <> 0)
)
SELECT coalesce(substr(up.path, 2), '')::text AS path FROM up ORDER BY up.depth DESC LIMIT 1;

-- name: HalfDoneAmong :many
-- Which of some nodes have done part of their work: a begun flow that has not undone it (mark 1), a job with a succeeded
-- step, or a batch that has one of these or a succeeded member, at any depth. See internal/payload/failedstep for chr(21).
WITH RECURSIVE inside AS (
    SELECT r.node AS top, b.node AS batch, coalesce(b.lo, r.node) AS lo, coalesce(b.hi, r.node) AS hi, coalesce(b.succeeded, 0) AS succeeded
      FROM (SELECT unnest(@nodes::int4[]) AS node) r
      LEFT JOIN LATERAL (SELECT i.node, i.lo, i.hi, i.succeeded FROM batches i WHERE i.workflow_id = @workflow_id AND i.node = r.node LIMIT 1) b ON true
    UNION ALL
    SELECT o.top, b.node, b.lo, b.hi, b.succeeded FROM inside o CROSS JOIN LATERAL (
        SELECT i.node, i.lo, i.hi, i.succeeded FROM batches i WHERE i.workflow_id = @workflow_id AND i.node BETWEEN o.lo AND o.hi AND i.parent = o.batch OFFSET 0) b
     WHERE o.succeeded = 0
)
SELECT DISTINCT o.top::int4 AS node FROM inside o
 WHERE o.succeeded > 0 OR EXISTS (
    SELECT FROM (SELECT s.node, true AS has_step FROM steps s WHERE s.workflow_id = @workflow_id AND s.node BETWEEN o.lo AND o.hi AND ascii(s.name) <> 21
                 UNION ALL
                 SELECT x.node, false FROM flows x WHERE x.workflow_id = @workflow_id AND x.node BETWEEN o.lo AND o.hi AND x.mark <> MarkUndone()) stored
     CROSS JOIN LATERAL (
        SELECT j.batch, j.flags FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node = stored.node
        UNION ALL
        SELECT f.batch, f.flags FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = stored.node
        LIMIT 1) job
     WHERE (o.batch IS NULL OR job.batch = o.batch) AND (stored.has_step OR job.flags & FlagBegun() <> 0))
 ORDER BY 1 LIMIT @max_rows;

-- name: ObsoleteBranches :many
-- The finished obsolete nodes with an edge that accepts an outcome other than success, without the members of obsolete batches.
-- It finds them through the first max_edges edges, so that it does not read the members of large batches.
SELECT e.child::int4 AS node
  FROM (SELECT DISTINCT head.child FROM (SELECT i.child, i.on_set FROM edges i WHERE i.workflow_id = @workflow_id LIMIT @max_edges::int4) head
         WHERE head.on_set <> 1) e
 CROSS JOIN LATERAL (
    SELECT f.batch, f.order_flags FROM finished_jobs f
     WHERE f.workflow_id = @workflow_id AND f.node = e.child AND coalesce(f.flags, 0) & (FlagReplaced() | FlagLeftOut()) = 0
    UNION ALL
    SELECT b.parent, b.order_flags FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = e.child AND b.state + 0 = StateEnded() AND b.flags & FlagBatchReplaced() = 0
    LIMIT 1) n
 WHERE n.order_flags & FlagObsolete() <> 0
   AND NOT EXISTS (SELECT FROM batches o WHERE o.workflow_id = @workflow_id AND o.node = n.batch AND o.order_flags & FlagObsolete() <> 0 OFFSET 0);

-- name: FailedCleanups :many
-- The cleanup nodes that have failed and that nobody has given up since, without the members of cleanup batches.
SELECT n.node::int4 AS node FROM (
    SELECT f.node, f.batch, f.finished_at FROM finished_jobs f
     WHERE f.workflow_id = @workflow_id AND f.outcome = OutcomeFailed() AND f.flags & FlagCleanup() <> 0 AND f.flags & (FlagReplaced() | FlagCall()) = 0
    UNION ALL
    SELECT b.node, b.parent, b.finished_at FROM batches b
     WHERE b.workflow_id = @workflow_id AND b.outcome = OutcomeFailed() AND b.flags & FlagCleanup() <> 0 AND b.flags & (FlagBatchReplaced() | FlagCall()) = 0) n
 WHERE NOT EXISTS (SELECT FROM batches o WHERE o.workflow_id = @workflow_id AND o.node = n.batch AND o.flags & FlagCleanup() <> 0 OFFSET 0)
   AND NOT EXISTS (SELECT FROM audit a WHERE a.workflow_id = @workflow_id AND a.action = 'give up' AND a.node IN (0, n.batch, n.node) AND a.at > n.finished_at OFFSET 0)
 ORDER BY 1 LIMIT @max_rows;
