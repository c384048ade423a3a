-- Window loads: the next rows of several streams behind their cursors, in the order
-- (run_at, workflow_id, node >> 6) of the ready index. The last 64 nodes come whole, so
-- that sorting by node and cutting leaves the first ones.
-- name: LoadReady :many
SELECT (l.ord)::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
       j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@routes::int4[]) AS route, unnest(@keys::text[]) AS key,
               unnest(@priorities::int2[]) AS priority, unnest(@run_ats::timestamptz[]) AS run_at, unnest(@ids::uuid[]) AS id,
               unnest(@nodes::int4[]) AS node, unnest(@lims::int4[]) AS lim) l
 CROSS JOIN LATERAL (
       SELECT * FROM jobs i
        WHERE i.state = StateReleased() AND i.route = l.route AND i.key = l.key AND i.priority = l.priority
          AND (i.run_at, i.workflow_id, i.node >> 6) >= (l.run_at, l.id, l.node >> 6)
          AND (i.run_at, i.workflow_id, i.node) > (l.run_at, l.id, l.node)
        ORDER BY i.run_at, i.workflow_id, i.node >> 6 FETCH FIRST (l.lim) ROWS WITH TIES) j;

-- Sweeps: as LoadReady from the start of each stream, but of the rows that are due after until, only the first.
-- name: SweepReady :many
SELECT (l.ord)::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
       j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@routes::int4[]) AS route, unnest(@keys::text[]) AS key,
               unnest(@priorities::int2[]) AS priority, unnest(@untils::timestamptz[]) AS until, unnest(@lims::int4[]) AS lim) l
 CROSS JOIN LATERAL (
       (SELECT * FROM jobs i
         WHERE i.state = StateReleased() AND i.route = l.route AND i.key = l.key AND i.priority = l.priority AND i.run_at <= l.until
         ORDER BY i.run_at, i.workflow_id, i.node >> 6 FETCH FIRST (l.lim) ROWS WITH TIES)
       UNION ALL
       (SELECT * FROM (SELECT * FROM jobs i
                        WHERE i.state = StateReleased() AND i.route = l.route AND i.key = l.key AND i.priority = l.priority AND i.run_at > l.until
                        ORDER BY i.run_at, i.workflow_id, i.node >> 6 FETCH FIRST 1 ROWS WITH TIES) later
         ORDER BY later.node LIMIT 1)) j;

-- The takeover's walk, on to the next stream.
-- name: WalkStreams :many
SELECT 0::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
       j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts
  FROM (SELECT * FROM jobs i
         WHERE i.state = StateReleased() AND (i.route, i.key, i.priority) > (@route::int4, @key::text, @priority::int2)
         ORDER BY i.route, i.key, i.priority, i.run_at, i.workflow_id, i.node >> 6 FETCH FIRST (@lim::int4) ROWS WITH TIES) j
 ORDER BY j.route, j.key, j.priority, j.run_at, j.workflow_id, j.node LIMIT @lim;

-- The takeover's walk, on inside a stream and past its end.
-- name: WalkRows :many
SELECT 0::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
       j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts
  FROM (SELECT * FROM jobs i
         WHERE i.state = StateReleased()
           AND (i.route, i.key, i.priority, i.run_at, i.workflow_id, i.node >> 6) >= (@route::int4, @key::text, @priority::int2, @run_at::timestamptz, @id::uuid, @node::int4 >> 6)
           AND (i.route, i.key, i.priority, i.run_at, i.workflow_id, i.node) > (@route, @key, @priority, @run_at, @id, @node)
         ORDER BY i.route, i.key, i.priority, i.run_at, i.workflow_id, i.node >> 6 FETCH FIRST (@lim::int4) ROWS WITH TIES) j
 ORDER BY j.route, j.key, j.priority, j.run_at, j.workflow_id, j.node LIMIT @lim;

-- Streams that have rows, by a loose scan of the ready index.
-- name: FindStreams :many
WITH RECURSIVE l AS (
    (SELECT j.route, j.key, j.priority FROM jobs j
      WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) > (@route::int4, @key::text, @priority::int2)
      ORDER BY j.route, j.key, j.priority LIMIT 1)
    UNION ALL
    SELECT n.route, n.key, n.priority FROM l CROSS JOIN LATERAL (
        SELECT j.route, j.key, j.priority FROM jobs j
         WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) > (l.route, l.key, l.priority)
         ORDER BY j.route, j.key, j.priority LIMIT 1) n
)
SELECT l.route, l.key, l.priority FROM l LIMIT @lim;

-- Routes of queues that are not paused with a job that is due. It probes the first job of each of a route's first streams.
-- If the route has more streams, it searches the route's index entries, which is faster than a probe for each.
-- name: DueRoutes :many
WITH RECURSIVE l AS (
    SELECT r.id AS route, 1 AS streams, n.key, n.priority, n.run_at FROM routes r CROSS JOIN LATERAL (
        SELECT j.key, j.priority, j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = r.id ORDER BY j.key, j.priority, j.run_at LIMIT 1) n
     WHERE r.id > 0
    UNION ALL
    SELECT l.route, l.streams + 1, n.key, n.priority, n.run_at FROM l CROSS JOIN LATERAL (
        SELECT j.route, j.key, j.priority, j.run_at FROM jobs j
         WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) > (l.route, l.key, l.priority)
         ORDER BY j.route, j.key, j.priority, j.run_at LIMIT 1) n
     WHERE l.run_at > now() AND l.streams < @probed_streams::int4 AND n.route = l.route
)
SELECT r.id, r.queue, r.kind FROM l JOIN routes r ON r.id = l.route LEFT JOIN queues q ON q.name = r.queue
 WHERE q.paused_at IS NULL
   AND (l.run_at <= now() OR l.streams = @probed_streams::int4
        AND (SELECT j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = l.route AND j.run_at <= now() ORDER BY j.key, j.priority, j.run_at LIMIT 1) IS NOT NULL);

-- The rows of leased jobs.
-- name: LeasedRows :many
SELECT (r.ord)::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
       j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  JOIN jobs j ON j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
 WHERE j.state + 0 = StateReleased();

-- name: ArgsOf :many
SELECT (r.ord)::int4 AS ord, found.body
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  CROSS JOIN LATERAL (SELECT p.body FROM payloads p WHERE p.workflow_id = r.id AND p.node = r.node AND p.slot = 0 LIMIT 1) found;

-- name: PausedQueues :many
SELECT name FROM queues WHERE paused_at IS NOT NULL ORDER BY name;

-- name: PausedWorkflows :many
-- With them the runs of schedules that may be too late to begin, until the leader has looked.
SELECT id FROM workflows WHERE flags & FlagPaused() <> 0 UNION SELECT run FROM timely_runs WHERE start_by <= now() ORDER BY 1;

-- Jobs whose time is over, leased or not. A wait in the queue of a paused
-- workflow does not end; its deadline does. The leader reads at least every ten seconds, so the look ahead ends soon
-- after that. It would otherwise walk over the entries of all jobs that have ended before their time.
-- name: FirstExpiry :many
SELECT j.expires_at, now()::timestamptz AS now FROM jobs j
 WHERE j.expires_at BETWEEN coalesce(now() - sqlc.narg(look_back_us)::int8 * interval '1 microsecond', '-infinity') AND now() + interval '15 seconds'
 ORDER BY j.expires_at LIMIT 1;

-- name: ExpiredJobs :many
SELECT j.workflow_id, j.node, j.route, j.turn, j.batch, j.flags, j.key, j.priority, (j.deadline_at IS NOT NULL AND j.deadline_at <= now())::bool AS deadline
  FROM jobs j
 WHERE j.expires_at BETWEEN @first::timestamptz AND now() AND (j.state + 0 = StateReleased() OR j.flags & FlagParked() <> 0)
   AND (j.deadline_at <= now() OR j.flags & FlagParked() <> 0 OR NOT EXISTS (SELECT 1 FROM workflows w WHERE w.id = j.workflow_id AND w.flags & FlagPaused() <> 0))
   AND NOT EXISTS (SELECT FROM held_limits h WHERE h.workflow_id = j.workflow_id AND h.node = j.node OFFSET 0)
 ORDER BY j.expires_at LIMIT @lim;

-- name: NextExpiry :many
SELECT j.expires_at FROM jobs j WHERE j.expires_at > now() AND j.expires_at <= now() + interval '15 seconds' ORDER BY j.expires_at LIMIT 1;
