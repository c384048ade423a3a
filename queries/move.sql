-- Moves of unfinished jobs to another queue or priority.

-- name: PlacesOfJobs :many
-- The queues and kinds of those of some jobs that are unfinished.
SELECT j.workflow_id, j.node, j.route, t.queue, t.kind
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.route FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node LIMIT 1) j
 CROSS JOIN LATERAL (SELECT i.queue, i.kind FROM routes i WHERE i.id = j.route LIMIT 1) t;

-- name: MoveJobs :many
-- Returns the moved jobs that are released.
WITH moved AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), route = r.route, priority = r.priority
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@routes::int4[]) AS route, unnest(@priorities::int2[]) AS priority) r
     WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
    RETURNING j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
              j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts, j.state
)
SELECT 0::int4 AS ord, m.workflow_id, m.node, m.route, m.key, m.priority, m.run_at, m.expires_at, m.deadline_at, m.turn, m.attempt,
       m.losses, m.max_attempts, m.batch, m.flags, m.name, m.args, m.opts
  FROM moved m WHERE m.state = StateReleased();

-- name: UnfinishedBatches :many
-- In the order of their numbers, so each comes after the batch that contains it.
SELECT b.node, b.parent, b.priority FROM batches b
 WHERE b.workflow_id = @id AND b.node BETWEEN @lo::int4 AND @hi::int4 AND b.state + 0 <> StateEnded() ORDER BY b.node;

-- name: SetBatchPriorities :exec
UPDATE batches b SET priority = @priority FROM (SELECT @id::uuid AS id, unnest(@nodes::int4[]) AS node) r
 WHERE b.workflow_id = ANY(ARRAY[r.id]) AND b.node = r.node;

-- name: SetWorkflowPriority :exec
UPDATE workflows SET priority = @priority WHERE id = @id;

-- name: WasMoved :one
SELECT EXISTS (SELECT FROM audit a WHERE a.workflow_id = @id AND a.action = 'move');
