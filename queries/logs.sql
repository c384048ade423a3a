-- What running jobs tell. "first" and "last", of all rows that a statement is about, leave
-- only the partitions of their days.

-- name: OrderLogs :exec
-- Until the end of the transaction, nobody else numbers rows: whoever has seen one has seen
-- all with smaller numbers.
SELECT pg_advisory_xact_lock(hashtextextended('heddle logs ' || current_schema(), 0));

-- name: StoreLogs :exec
-- What comes again is there already.
INSERT INTO job_logs (workflow_id, lease, first, last, node, last_node, batch, body)
SELECT unnest(@ids::uuid[]), unnest(@leases::int8[]), unnest(@firsts::int8[]), unnest(@lasts::int8[]), unnest(@nodes::int4[]), unnest(@last_nodes::int4[]),
       unnest(@batches::int4[]), unnest(@bodies::bytea[])
ON CONFLICT DO NOTHING;

-- name: TrimLogs :exec
-- Deletes the middle of an attempt's log. Rows of several jobs stay.
DELETE FROM job_logs l
 WHERE l.workflow_id = @workflow_id AND l.node = @node AND l.lease = @lease AND l.first > @after_line::int8 AND l.last <= @last_line::int8
   AND l.last_node = l.node;

-- name: DropAttemptLogs :exec
-- All but the first and the newest attempts of some jobs. Rows of several jobs stay. Usually there is nothing to
-- delete, and EXISTS then skips the scan.
WITH logged AS (
    SELECT a.workflow_id, a.node, a.lease, row_number() OVER (PARTITION BY a.workflow_id, a.node ORDER BY min(a.ord)) AS n,
           count(*) OVER (PARTITION BY a.workflow_id, a.node) AS total
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
      CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.lease, i.ord FROM job_logs i
                           WHERE i.workflow_id = r.id AND i.node = r.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0) a
     GROUP BY a.workflow_id, a.node, a.lease
), dropped AS (
    SELECT g.workflow_id, g.node, g.lease FROM logged g WHERE g.n > 1 AND g.n <= g.total - @newest::int8
)
DELETE FROM job_logs l USING dropped d
 WHERE EXISTS (SELECT FROM dropped) AND l.workflow_id = ANY(ARRAY[d.workflow_id]) AND l.node = d.node AND l.lease = d.lease
   AND l.last_node = l.node AND l.workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: StoreProgress :exec
INSERT INTO job_progress AS p (workflow_id, told_at, done, total, node, batch, note, attempt, lease)
SELECT unnest(@ids::uuid[]), unnest(@told_ats::timestamptz[]), unnest(@dones::int8[]), unnest(@totals::int8[]), unnest(@nodes::int4[]), unnest(@batches::int4[]),
       unnest(@notes::text[]), unnest(@attempts::int4[]), unnest(@leases::int8[])
ON CONFLICT (workflow_id, node) DO UPDATE SET told_at = excluded.told_at, done = excluded.done, total = excluded.total, note = excluded.note, attempt = excluded.attempt,
                                              lease = excluded.lease
                                        WHERE p.told_at <= excluded.told_at;

-- name: SumProgress :one
-- Of a job, or of a batch and all that is in it. What the leader knows better than the table is given. What an attempt
-- has told counts until that attempt has failed and the job goes on. A job that has not ended and has told no total is
-- expected to have the average of its kind. With or without that, it keeps the sum from being complete. A job that has
-- succeeded counts as complete, whatever it reported last.
WITH RECURSIVE inside AS (
    SELECT @node::int4 AS node
    UNION
    SELECT b.node FROM inside i JOIN batches b ON b.workflow_id = @workflow_id::uuid AND b.parent = i.node AND b.node > 0
), news AS (
    SELECT unnest(@nodes::int4[]) AS node, unnest(@batches::int4[]) AS batch, unnest(@dones::int8[]) AS done, unnest(@totals::int8[]) AS total,
           unnest(@notes::text[]) AS note, unnest(@attempts::int4[]) AS attempt, unnest(@leases::int8[]) AS lease
), known AS (
    -- Without statistics, a join with the arrays would be a nested loop. A subquery with "IN" is hashed.
    SELECT * FROM news
    UNION ALL
    SELECT p.node, p.batch, p.done, p.total, p.note, coalesce(p.attempt, 0), p.lease FROM job_progress p
     WHERE p.workflow_id = @workflow_id::uuid AND p.node BETWEEN @lo::int4 AND @hi::int4 AND p.node NOT IN (SELECT unnest(@nodes::int4[]))
), told AS (
    SELECT CASE WHEN f.outcome = OutcomeSucceeded() THEN GREATEST(t.done, t.total) ELSE t.done END AS done,
           t.total, t.note, coalesce(j.route, f.route) AS route, j.node IS NOT NULL AS open
      FROM known t
      LEFT JOIN LATERAL (SELECT o.node, o.route, o.attempt, o.life FROM jobs o WHERE o.workflow_id = @workflow_id::uuid AND o.node = t.node OFFSET 0) j ON true
      LEFT JOIN LATERAL (SELECT e.route, e.attempt, e.outcome FROM finished_jobs e WHERE e.workflow_id = @workflow_id::uuid AND e.node = t.node AND j.node IS NULL OFFSET 0) f ON true
     WHERE (@whole::bool OR t.node = @node::int4 OR t.batch IN (SELECT i.node FROM inside i) OR t.batch IN (SELECT unnest(@callers::int4[])))
       AND (t.attempt = 0 OR t.attempt >= coalesce(j.attempt + 1, f.attempt, 0))
       -- A cancelled attempt has the number of the next one, and its last news may have come after the retry.
       AND (j.life > 0 AND t.node IN (SELECT unnest(@running::int4[]))
            AND (t.node, t.lease) NOT IN (SELECT unnest(@running::int4[]), unnest(@running_leases::int8[]))) IS NOT TRUE
), kinds AS (
    SELECT t.route, avg(t.total) AS average, count(*) FILTER (WHERE t.open) AS open FROM told t WHERE t.total > 0 GROUP BY t.route
), rest AS (
    SELECT coalesce(sum((o.jobs - coalesce(k.open, 0)) * k.average), 0) AS expected, coalesce(sum(o.jobs - coalesce(k.open, 0)), 0) AS jobs
      FROM (SELECT j.route, count(*) AS jobs FROM jobs j
             WHERE j.workflow_id = @workflow_id::uuid AND j.node BETWEEN @lo::int4 AND @hi::int4 AND EXISTS (SELECT FROM kinds)
               AND (@whole::bool OR j.batch IN (SELECT i.node FROM inside i) OR j.batch IN (SELECT unnest(@callers::int4[]))) GROUP BY j.route) o
      LEFT JOIN kinds k ON k.route = o.route
)
SELECT count(*)::int8 AS jobs, LEAST(COALESCE(sum(t.done), 0), 9e18)::int8 AS done,
       LEAST(GREATEST(COALESCE(sum(t.total), 0) + (SELECT r.expected FROM rest r), (SELECT r.jobs FROM rest r WHERE r.jobs > 0) + sum(t.done)), 9e18)::int8 AS total,
       (CASE WHEN count(*) = 1 THEN max(t.note) ELSE '' END)::text AS note
  FROM told t;

-- name: ForgetProgress :exec
-- Of jobs that begin anew.
DELETE FROM job_progress p USING (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE p.workflow_id = ANY(ARRAY[r.id]) AND p.node = r.node;

-- name: IsBatch :one
SELECT EXISTS (SELECT FROM batches b WHERE b.workflow_id = @workflow_id AND b.node = @node);

-- name: ReadLogs :many
SELECT l.ord, l.body FROM job_logs l WHERE l.workflow_id = @workflow_id AND l.ord > @after ORDER BY l.ord LIMIT @max_rows;

-- name: ReadJobLogs :many
-- The rows in which a job may be: their first job is not before @lowest. The sums keep
-- the planner from reading the lines of all other jobs.
SELECT l.ord, l.body FROM job_logs l
 WHERE l.workflow_id = @workflow_id AND l.node BETWEEN @lowest::int4 AND @node::int4 AND l.last_node >= @node::int4 AND l.ord + 0 > @after::int8
 ORDER BY l.ord + 0 LIMIT @max_rows;

-- name: ReadBatchLogs :many
WITH RECURSIVE inside AS (
    SELECT @node::int4 AS node
    UNION
    SELECT b.node FROM inside i JOIN batches b ON b.workflow_id = @workflow_id::uuid AND b.parent = i.node AND b.node > 0
)
SELECT l.ord, l.body FROM job_logs l
 WHERE l.workflow_id = @workflow_id::uuid AND l.ord > @after
   AND (l.batch IN (SELECT i.node FROM inside i) OR l.batch IN (SELECT unnest(@callers::int4[]))) ORDER BY l.ord LIMIT @max_rows;

-- name: RemoveLogs :exec
DELETE FROM job_logs WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: RemoveProgress :exec
DELETE FROM job_progress WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: StoreReadToken :exec
INSERT INTO read_tokens (hash, workflow_id, expires_at, published_path) VALUES (@hash, @workflow_id, @expires_at, sqlc.narg(published_path));

-- name: FindReadToken :many
SELECT workflow_id, expires_at, published_path FROM read_tokens WHERE hash = @hash AND (expires_at IS NULL OR expires_at > now());

-- name: RemoveReadTokens :exec
DELETE FROM read_tokens WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveReadTokensOfDay :exec
DELETE FROM read_tokens WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid;
