-- What is still to do: for the time left, and for the jobs that wait for each resource.

-- name: BacklogOf :many
-- The open jobs in a batch and in those inside it. sort 0: by route. 1: by route and by what their keys have
-- besides the job's own key. 2: by whole keys. Of the last two, only the largest. The columns ending in _node are examples, or 0.
WITH RECURSIVE inside AS (
    SELECT @batch::int4 AS node, @lo::int4 AS lo, @hi::int4 AS hi
    UNION ALL
    SELECT n.node, n.lo, n.hi FROM inside i CROSS JOIN LATERAL (
        SELECT b.node, b.lo, b.hi FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN i.lo AND i.hi AND b.parent = i.node OFFSET 0) n
), g AS MATERIALIZED (
    SELECT j.route, j.key, count(*) AS open, count(*) FILTER (WHERE j.state = StateBlocked()) AS blocked,
           count(*) FILTER (WHERE j.state = StateReleased() AND j.run_at <= @now::timestamptz) AS due,
           count(*) FILTER (WHERE j.state = StateReleased() AND j.run_at <= @now::timestamptz AND j.node IN (SELECT unnest(@leased::int4[]))) AS running,
           max(j.run_at) FILTER (WHERE j.state = StateReleased()) AS last_due,
           count(*) FILTER (WHERE j.flags & @parked_flag::int4 <> 0) AS parked,
           max(j.node) FILTER (WHERE j.flags & @parked_flag::int4 <> 0) AS parked_node,
           max(j.node) FILTER (WHERE j.state = StateReleased() AND j.run_at <= @now::timestamptz AND j.node NOT IN (SELECT unnest(@leased::int4[]))) AS due_node,
           max(j.node) FILTER (WHERE j.state = StateReleased() AND j.run_at > @now::timestamptz) AS later_node
      FROM jobs j
     WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4 AND (@batch::int4 = 0 OR j.batch IN (SELECT inside.node FROM inside))
     GROUP BY 1, 2
)
SELECT 0::int4 AS sort, g.route, ''::text AS key, sum(g.open)::int8 AS open, sum(g.blocked)::int8 AS blocked, sum(g.due)::int8 AS due,
       sum(g.running)::int8 AS running, max(g.last_due)::timestamptz AS last_due, sum(g.parked)::int8 AS parked,
       coalesce(max(g.parked_node), 0)::int4 AS parked_node, coalesce(max(g.due_node), 0)::int4 AS due_node, coalesce(max(g.later_node), 0)::int4 AS later_node
  FROM g GROUP BY 2
UNION ALL
(SELECT 1, g.route, split_part(g.key, chr(2), 1) || chr(2) || split_part(g.key, chr(2), 2) || chr(2), sum(g.open), sum(g.blocked), sum(g.due), sum(g.running), NULL, 0, 0, 0, 0
   FROM g WHERE starts_with(g.key, chr(1)) GROUP BY 2, 3 ORDER BY 4 DESC LIMIT @most_lanes::int4)
UNION ALL
(SELECT 2, g.route, g.key, g.open, g.blocked, g.due, g.running, NULL, 0, 0, 0, 0
   FROM g WHERE g.key <> '' AND right(g.key, 1) <> chr(2) ORDER BY 4 DESC LIMIT @most_keys::int4)
ORDER BY 1, 2;

-- name: RanLately :many
-- The jobs in a range of nodes that have run and ended since, by route.
SELECT f.route, count(*) AS jobs, min(f.started_at)::timestamptz AS first,
       extract(epoch FROM avg(f.finished_at - f.started_at))::float8 AS mean, extract(epoch FROM max(f.finished_at - f.started_at))::float8 AS longest
  FROM finished_jobs f
 WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4 AND f.finished_at >= @since::timestamptz AND f.started_at IS NOT NULL
 GROUP BY 1;

-- name: HasOpenBatch :one
SELECT EXISTS (SELECT FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN @lo::int4 AND @hi::int4 AND b.state <> StateEnded() AND b.flags & FlagOpen() <> 0);

-- name: DueByStream :many
-- Due jobs by stream, leased ones among them: of @most_streams streams, and up to @max_rows of each.
WITH RECURSIVE streams AS (
    (SELECT j.route, j.key, j.priority FROM jobs j WHERE j.state = StateReleased() AND j.route >= 0 ORDER BY j.route, j.key, j.priority LIMIT 1)
    UNION ALL
    SELECT n.route, n.key, n.priority FROM streams s CROSS JOIN LATERAL (
        SELECT j.route, j.key, j.priority FROM jobs j
         WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) > (s.route, s.key, s.priority)
         ORDER BY j.route, j.key, j.priority LIMIT 1) n
), known AS MATERIALIZED (SELECT * FROM streams LIMIT @most_streams::int4)
SELECT s.route, s.key,
       (SELECT count(*) FROM (
            SELECT FROM jobs j WHERE j.state = StateReleased() AND j.route = s.route AND j.key = s.key AND j.priority = s.priority AND j.run_at <= @now::timestamptz
             ORDER BY j.run_at DESC, j.workflow_id DESC, j.node >> 6 DESC LIMIT @max_rows::int4) d) AS due
  FROM known s;
