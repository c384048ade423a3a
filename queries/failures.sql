-- Open jobs whose last attempt failed. how: 1 failed, 2 lost, 5 timeout.

-- name: LastFailures :many
SELECT (u.ord)::int4 AS ord, COALESCE(a.error, '')::text AS error
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u
 CROSS JOIN LATERAL (SELECT i.how, i.error FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node ORDER BY i.turn DESC LIMIT 1) a
 WHERE a.how IN (1, 2, 5);

-- name: FirstFailures :many
-- When jobs that have failed for good first failed with these errors, numbers aside, among their last 30 attempts. ord counts from 1.
SELECT u.ord::int4 AS ord, f.since::timestamptz AS since
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@errors::text[]) AS error) u
 CROSS JOIN LATERAL (
    SELECT min(e.finished_at) AS since
      FROM (SELECT i.finished_at, i.error FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node ORDER BY i.turn DESC LIMIT 30) e
     WHERE translate(left(e.error, 200), '0123456789abcdef', '') = translate(left(u.error, 200), '0123456789abcdef', '')) f
 WHERE f.since IS NOT NULL;

-- name: RetryingErrors :many
-- Their errors between two positions, the newest job first. since is when the job first failed with
-- that text, numbers aside, among its last 30 attempts.
SELECT j.workflow_id, j.node, j.route, j.key, j.attempt, j.run_at <= now() AS due, (j.stuck_at IS NOT NULL)::bool AS stuck, a.finished_at, left(COALESCE(a.error, ''), 1000)::text AS error,
       COALESCE((SELECT min(e.finished_at)
                   FROM (SELECT i.finished_at, i.error FROM attempts i WHERE j.attempt > 1 AND i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 30) e
                  WHERE translate(left(e.error, 200), '0123456789abcdef', '') = translate(left(a.error, 200), '0123456789abcdef', '')), a.finished_at)::timestamptz AS since
  FROM jobs j
 CROSS JOIN LATERAL (SELECT i.how, i.error, i.finished_at FROM attempts i WHERE i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 1) a
 WHERE j.state = 1 AND j.attempt > 0 AND (j.workflow_id, j.node) < (@workflow_id, @node::int4) AND (j.workflow_id, j.node) >= (@low_workflow_id, @low_node::int4)
   AND (@any_route::bool OR j.route = ANY(@routes::int4[])) AND a.how IN (1, 2, 5)
 ORDER BY j.workflow_id DESC, j.node DESC LIMIT @max_rows;
