-- name: LastErrors :many
-- Errors of the latest attempts of jobs.
SELECT (u.ord)::int4 AS ord, COALESCE(a.error, '')::text AS error, a.error_codes
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u
 CROSS JOIN LATERAL (SELECT i.error, i.error_codes FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY i.turn DESC LIMIT 1) a;

-- Attempts of these turns, to tell a repeated flush from a stale report.
-- name: FindAttempts :many
SELECT (r.ord)::int4 AS ord, a.how
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn) r
  JOIN attempts a ON a.workflow_id = ANY(ARRAY[r.id]) AND a.node = r.node AND a.turn = r.turn;

-- Keeps the ends of jobs that somebody is about to undo. What never ran has
-- none, unless it failed.
-- name: KeepEnds :exec
INSERT INTO attempts (workflow_id, started_at, finished_at, node, turn, attempt, how, worker, error, error_codes, undone_at)
SELECT f.workflow_id, f.started_at, f.finished_at, f.node, f.turn, f.attempt, 10 + f.outcome, f.worker, f.error, f.error_codes, now()
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  JOIN finished_jobs f ON f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node
 WHERE f.started_at IS NOT NULL OR f.outcome = OutcomeFailed();
