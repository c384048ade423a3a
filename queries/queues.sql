-- name: ListQueues :many
SELECT q.name, (p.paused_at IS NOT NULL)::bool AS paused
  FROM (SELECT DISTINCT queue AS name FROM routes WHERE id > 0 UNION SELECT queues.name FROM queues) q
  LEFT JOIN queues p ON p.name = q.name
 ORDER BY q.name;

-- name: QueuesWaiting :many
-- Due jobs of each of the routes that no worker holds, counted up to @max_rows,
-- and the due time of the oldest among them.
SELECT r.route::int4 AS route, w.jobs, w.oldest
  FROM unnest(@routes::int4[]) AS r (route)
 CROSS JOIN LATERAL (
    SELECT count(*) AS jobs, min(d.run_at)::timestamptz AS oldest
      FROM (SELECT j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = r.route AND j.run_at <= @now::timestamptz
               AND (j.workflow_id, j.node) NOT IN (SELECT unnest(@leased_ids::uuid[]), unnest(@leased_nodes::int4[])) LIMIT @max_rows) d) w;

-- name: PauseQueue :exec
INSERT INTO queues (name, paused_at) VALUES (@name, now())
ON CONFLICT (name) DO UPDATE SET paused_at = COALESCE(queues.paused_at, now());

-- name: ResumeQueue :exec
UPDATE queues SET paused_at = NULL WHERE name = @name;

-- name: QueuePaused :one
SELECT EXISTS (SELECT FROM queues WHERE name = @name AND paused_at IS NOT NULL);
