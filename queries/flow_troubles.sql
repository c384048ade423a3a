-- Stuck flows and marks, as people see and change them. A flow that was
-- cancelled with force gets no further round, so it does not count as stuck.

-- name: FlowTroubles :many
-- Those of some flows that are stuck or have a mark. ord counts from 1. error: that of the last failed round.
-- undoing: the notes of the call that begins the undoing.
SELECT r.ord::int4 AS ord, coalesce(x.mark, MarkUnspecified())::int2 AS mark, coalesce(x.mark_reason, '')::text AS mark_reason, coalesce(x.mark_open, false)::bool AS mark_open,
       j.stuck_at, coalesce(j.flags, 0)::int4 AS flags, coalesce(x.undos, 0)::int4 AS undos, x.undos_at_failure, coalesce(x.waived, false)::bool AS waived,
       coalesce(x.earlier_mark <> MarkUnspecified() AND x.mark_reason = x.earlier_reason, false)::bool AS mark_is_earlier,
       coalesce(left(a.error, 2000), '')::text AS error, a.error_codes,
       (SELECT c.notes FROM calls c WHERE j.stuck_at IS NOT NULL AND c.workflow_id = r.id AND c.node = r.node AND c.name IS NULL AND c.notes <> ''
         ORDER BY c.place DESC LIMIT 1)::bytea AS undoing
  FROM (SELECT generate_subscripts(@nodes::int4[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  LEFT JOIN LATERAL (SELECT * FROM flows i WHERE i.workflow_id = r.id AND i.node = r.node LIMIT 1) x ON true
  LEFT JOIN LATERAL (SELECT i.stuck_at, i.flags FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node LIMIT 1) j
         ON j.stuck_at IS NOT NULL AND j.flags & FlagCancelled() = 0
  LEFT JOIN LATERAL (SELECT i.error, i.error_codes FROM attempts i WHERE j.stuck_at IS NOT NULL AND i.workflow_id = r.id AND i.node = r.node AND i.how = 1
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY i.turn DESC LIMIT 1) a ON true
 WHERE x.mark <> MarkUnspecified() OR j.stuck_at IS NOT NULL;

-- name: TroublesOfWorkflows :many
-- How many flows of each workflow are stuck, and how many have an open mark. ord counts from 1.
SELECT r.ord::int4 AS ord,
       (SELECT count(*) FROM (SELECT FROM jobs j WHERE j.workflow_id = r.id AND j.stuck_at IS NOT NULL AND j.flags & FlagCancelled() = 0 LIMIT @max_rows::int4) s)::int4 AS stuck,
       (SELECT count(*) FROM (SELECT FROM flows x WHERE x.workflow_id = r.id AND x.mark_open LIMIT @max_rows::int4) m)::int4 AS open_marks
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id) r;

-- name: StuckKeys :many
-- The next three find flows between two positions, the newest first.
SELECT j.workflow_id, j.node FROM jobs j
 WHERE j.stuck_at IS NOT NULL AND (j.workflow_id, j.node) < (@workflow_id, @node::int4) AND (j.workflow_id, j.node) >= (@low_workflow_id, @low_node::int4)
 ORDER BY j.workflow_id DESC, j.node DESC LIMIT @max_rows;

-- name: OpenMarkKeys :many
SELECT x.workflow_id, x.node FROM flows x
 WHERE x.mark_open AND (x.workflow_id, x.node) < (@workflow_id, @node::int4) AND (x.workflow_id, x.node) >= (@low_workflow_id, @low_node::int4)
 ORDER BY x.workflow_id DESC, x.node DESC LIMIT @max_rows;

-- name: MarkKeys :many
SELECT x.workflow_id, x.node FROM flows x
 WHERE x.mark <> MarkUnspecified() AND x.mark = @mark AND (x.workflow_id, x.node) < (@workflow_id, @node::int4) AND (x.workflow_id, x.node) >= (@low_workflow_id, @low_node::int4)
 ORDER BY x.workflow_id DESC, x.node DESC LIMIT @max_rows;

-- name: StuckFlows :many
-- The newest stuck flows, with their last failed rounds.
SELECT j.workflow_id, j.node, j.route, j.key, j.stuck_at, a.finished_at, left(coalesce(a.error, ''), 1000)::text AS error,
       heddle_has_code(a.error_codes, a.error, 'heddle.declined')::bool AS declined
  FROM (SELECT i.workflow_id, i.node, i.route, i.key, i.stuck_at FROM jobs i WHERE i.stuck_at IS NOT NULL AND i.flags & FlagCancelled() = 0
         ORDER BY i.workflow_id DESC, i.node DESC LIMIT @max_rows) j
  LEFT JOIN LATERAL (SELECT i.error, i.error_codes, i.finished_at FROM attempts i WHERE i.workflow_id = j.workflow_id AND i.node = j.node AND i.how = 1 ORDER BY i.turn DESC LIMIT 1) a ON true;

-- name: OpenMarks :many
-- The newest open marks, by route and mark. A flow that runs again counts with the time at which it became due.
SELECT n.route, x.mark, count(*) AS flows, min(n.at)::timestamptz AS first, max(n.at)::timestamptz AS last,
       min(x.mark_reason)::text AS reason, (min(x.mark_reason) = max(x.mark_reason))::bool AS one_reason
  FROM (SELECT i.workflow_id, i.node, i.mark, i.mark_reason FROM flows i WHERE i.mark_open ORDER BY i.workflow_id DESC, i.node DESC LIMIT @max_rows) x
 CROSS JOIN LATERAL (SELECT f.route, f.finished_at AS at FROM finished_jobs f WHERE f.workflow_id = x.workflow_id AND f.node = x.node
                     UNION ALL
                     SELECT j.route, least(j.run_at, now()) FROM jobs j WHERE j.workflow_id = x.workflow_id AND j.node = x.node
                     LIMIT 1) n
 GROUP BY n.route, x.mark;

-- name: StoppingFlows :many
-- The flows among the first open jobs of a workflow, from a number on, that have yet to undo their work. The run itself
-- stands for the last one that Again has started. If no flow of the workflow has stored anything, only one job is read.
WITH run AS (
    SELECT CASE WHEN @node::int4 > 1 THEN @id::uuid ELSE heddle_last_run(@id::uuid) END AS id
)
SELECT j.workflow_id, j.node, coalesce(j.name, '')::text AS name
  FROM (SELECT i.workflow_id, i.node, i.name, i.flags FROM jobs i
         WHERE i.workflow_id = (SELECT id FROM run) AND i.node >= @node::int4
         ORDER BY i.node
         LIMIT CASE WHEN EXISTS (SELECT FROM calls c WHERE c.workflow_id = (SELECT id FROM run))
                      OR EXISTS (SELECT FROM flows x WHERE x.workflow_id = (SELECT id FROM run)) THEN @max_read::int4 ELSE 1 END) j
 WHERE j.flags & (FlagStopping() | FlagCancelled()) = FlagStopping() ORDER BY j.node LIMIT @max_rows;

-- name: CountOpenMarks :one
SELECT count(*) FROM flows x WHERE x.mark_open AND x.workflow_id = ANY(@ids::uuid[]);

-- name: CloseMarks :many
UPDATE flows x SET mark_open = false, earlier_mark = MarkUnspecified(), earlier_reason = ''
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE x.workflow_id = ANY(ARRAY[r.id]) AND x.node = r.node AND coalesce(x.mark_open, false)
RETURNING x.workflow_id, x.node;

-- name: OpenMarksOf :many
SELECT x.node, x.mark, x.mark_reason FROM flows x WHERE x.workflow_id = @id AND x.mark_open ORDER BY x.node;

-- name: WaivedFlows :many
SELECT x.workflow_id, x.node
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  JOIN flows x ON x.workflow_id = ANY(ARRAY[r.id]) AND x.node = r.node
 WHERE x.waived;

-- name: Waive :exec
UPDATE flows SET waived = true WHERE workflow_id = @id AND node = @node;

-- name: ReplaceCall :exec
-- Gives a call of an open flow another body, which is so many bytes longer.
WITH grown AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), call_bytes = greatest(j.call_bytes + @grown::int4, 0) WHERE j.workflow_id = @id AND j.node = @node
)
UPDATE calls c SET body = @body WHERE c.workflow_id = @id AND c.node = @node AND c.place = @place;

-- name: NthMember :many
-- The job of a Map that has so many others before it.
SELECT m.node FROM batches b CROSS JOIN LATERAL (
    SELECT j.node FROM jobs j WHERE j.workflow_id = @id AND j.node BETWEEN b.lo AND b.hi AND j.batch = b.node
    UNION ALL
    SELECT f.node FROM finished_jobs f WHERE f.workflow_id = @id AND f.node BETWEEN b.lo AND b.hi AND f.batch = b.node) m
 WHERE b.workflow_id = @id AND b.node = @node ORDER BY m.node OFFSET @others LIMIT 1;
