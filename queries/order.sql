-- What keeps jobs in order after a failure, a cancel or a repair. dag/DESIGN.md explains waiters and their blockers.
-- See flush.sql for "ANY(ARRAY[...])" and "+ 0".

-- name: SetOrderFlags :exec
-- The only statement that changes order_flags. It must follow the statements that insert or move the rows.
WITH r AS (
    SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@order_flags::int2[]) AS order_flags
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), order_flags = nullif(r.order_flags, 0)
      FROM r WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
), finished AS (
    UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), order_flags = nullif(r.order_flags, 0)
      FROM r WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node
)
UPDATE batches b SET order_flags = nullif(r.order_flags, 0) FROM r WHERE b.workflow_id = ANY(ARRAY[r.id]) AND b.node = r.node;

-- name: StartDelays :exec
-- For jobs that one decision has released, and has then held back or ended. The delays are in microseconds.
WITH r AS (
    SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, now() + unnest(@delays::int8[]) * interval '1 microsecond' AS due
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), run_at = greatest(j.run_at, r.due)
      FROM r WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
)
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), run_at = greatest(f.run_at, r.due)
  FROM r WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node;

-- name: PutWaiters :exec
INSERT INTO waiters (workflow_id, node, blocker)
SELECT unnest(@ids::uuid[]), unnest(@nodes::int4[]), unnest(@blockers::int4[])
ON CONFLICT (workflow_id, node) DO UPDATE SET blocker = excluded.blocker WHERE waiters.blocker <> excluded.blocker;

-- name: DropWaiters :exec
DELETE FROM waiters w USING (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE w.workflow_id = ANY(ARRAY[r.id]) AND w.node = r.node;

-- The next four queries answer the kinds of dag.ListRequest. ord is the position of the request.

-- name: ListWaiters :many
SELECT (r.ord)::int4 AS ord, (n.node)::int4 AS node
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@blockers::int4[]) AS blocker) r
 CROSS JOIN LATERAL (SELECT w.node FROM waiters w WHERE w.blocker = r.blocker AND w.workflow_id = r.id OFFSET 0) n;

-- name: ListEntries :many
-- An edge can enter a batch only at a node that was created with the batch, and those nodes have consecutive numbers.
-- So an outside parent lies before the batch, or after its child.
SELECT (r.ord)::int4 AS ord, (n.child)::int4 AS node
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (SELECT DISTINCT e.child FROM edges e
                      WHERE e.workflow_id = r.id AND e.child BETWEEN r.lo AND r.hi AND e.parent + 0 NOT BETWEEN r.lo AND e.child) n;

-- name: ListStopping :many
SELECT (r.ord)::int4 AS ord, (n.node)::int4 AS node
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (SELECT j.node FROM jobs j
                      WHERE j.workflow_id = r.id AND j.node BETWEEN r.lo AND r.hi AND j.flags & (FlagCancelled() | FlagStopping()) <> 0 OFFSET 0) n;

-- name: ListUnfinished :many
SELECT (r.ord)::int4 AS ord, (n.node)::int4 AS node
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@batches::int4[]) AS batch, unnest(@los::int4[]) AS lo,
               unnest(@his::int4[]) AS hi, unnest(@counts::int4[]) AS lim) r
 CROSS JOIN LATERAL (
    SELECT m.node FROM (
        (SELECT j.node FROM jobs j
          WHERE j.workflow_id = r.id AND j.node BETWEEN r.lo AND r.hi AND j.batch + 0 = r.batch
            AND CASE WHEN j.flags & FlagQueued() <> 0 THEN @with_queued::bool
                     WHEN j.state = StateReleased() THEN j.route > 0
                     ELSE coalesce(j.need, 0) <= 0 OR j.flags & FlagParked() <> 0 END
          ORDER BY j.node DESC LIMIT r.lim)
        UNION ALL
        (SELECT b.node FROM batches b
          WHERE b.workflow_id = r.id AND b.node BETWEEN r.lo AND r.hi AND b.parent + 0 = r.batch AND b.state + 0 <> StateEnded()
            AND (@with_queued::bool OR b.flags & FlagBatchQueued() = 0)
          ORDER BY b.node DESC LIMIT r.lim)) m
     ORDER BY m.node DESC LIMIT r.lim) n;
