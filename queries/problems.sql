-- What is wrong, and what people were told of it.

-- name: LatestClosings :many
SELECT resource, since, until FROM closings WHERE until > clock_timestamp() ORDER BY since DESC LIMIT @max_rows;

-- name: Closers :many
-- Who has closed resources by hand, the latest first.
SELECT a.at, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author FROM audit a
 WHERE a.workflow_id = '00000000-0000-0000-0000-000000000000' AND a.action = 'close resource' AND a.at >= @since ORDER BY a.id DESC LIMIT @max_rows;

-- name: StreamEnds :many
-- Up to @max_streams streams of each route, and when the last job of each is due.
WITH RECURSIVE l AS (
    SELECT r.id AS route, 1 AS streams, n.key, n.priority, n.run_at FROM routes r CROSS JOIN LATERAL (
        SELECT j.key, j.priority, j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = r.id ORDER BY j.key DESC, j.priority DESC, j.run_at DESC LIMIT 1) n
     WHERE r.id > 0
    UNION ALL
    SELECT l.route, l.streams + 1, n.key, n.priority, n.run_at FROM l CROSS JOIN LATERAL (
        SELECT j.route, j.key, j.priority, j.run_at FROM jobs j
         WHERE j.state = StateReleased() AND (j.route, j.key, j.priority) < (l.route, l.key, l.priority)
         ORDER BY j.route DESC, j.key DESC, j.priority DESC, j.run_at DESC LIMIT 1) n
     WHERE l.streams < @max_streams::int4 AND n.route = l.route
)
SELECT l.route, l.key, l.priority, l.run_at AS last FROM l;

-- name: PostponedStreams :many
-- Up to @max_streams streams of a route with a job that is not due, and whose last attempt matches as in TurnedAwayFrom.
-- first is when the first such job is due.
SELECT j.key, j.priority, min(j.run_at)::timestamptz AS first FROM jobs j
 WHERE j.state = StateReleased() AND j.route = @route::int4 AND j.run_at > now() AND j.turn > j.attempt
   AND (SELECT i.how = 8 OR i.how = 3 AND EXISTS (SELECT FROM unnest(@codes::text[]) code WHERE heddle_has_code(i.error_codes, i.error, code))
          FROM attempts i WHERE i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 1)
 GROUP BY j.key, j.priority ORDER BY j.key, j.priority LIMIT @max_streams::int4;

-- name: TurnedAwayFrom :many
-- Of the first @max_read jobs of streams from a time on (null: now), up to @max_rows whose last attempt was throttled, or snoozed with one of the error
-- @codes: how many, the latest such attempt, and since when the job with the most of them is turned away.
-- Declined jobs get a separate row, whose since is the start of an unbroken series of declines.
-- part counts from 1. The latest comes last.
SELECT s.part::int4 AS part, l.jobs, l.finished_at, l.error, l.held, l.codec_failed, l.declined,
       (SELECT min(i.finished_at) FROM attempts i
         WHERE i.workflow_id = l.workflow_id AND i.node = l.node AND i.turn > l.turn - 1000 AND i.attempt = l.attempt
           AND CASE WHEN l.declined
                    THEN i.turn > (SELECT coalesce(max(o.turn), -1) FROM attempts o
                                    WHERE o.workflow_id = l.workflow_id AND o.node = l.node AND o.turn > l.turn - 1000 AND NOT heddle_has_code(o.error_codes, o.error, 'heddle.declined'))
                    ELSE i.how = 8 OR i.how = 3 AND EXISTS (SELECT FROM unnest(@codes::text[]) code WHERE heddle_has_code(i.error_codes, i.error, code)) END)::timestamptz AS since
  FROM (SELECT generate_subscripts(@routes::int4[], 1) AS part, unnest(@routes::int4[]) AS route, unnest(@keys::text[]) AS key,
               unnest(@priorities::int2[]) AS priority, unnest(@froms::timestamptz[]) AS low) s
 CROSS JOIN LATERAL (
    SELECT DISTINCT ON (a.declined) a.declined, count(*) OVER (PARTITION BY a.declined) AS jobs, j.workflow_id, j.node, a.turn, a.attempt,
           max(a.finished_at) OVER (PARTITION BY a.declined)::timestamptz AS finished_at,
           first_value(left(COALESCE(a.error, ''), 1000)) OVER (PARTITION BY a.declined ORDER BY a.finished_at DESC)::text AS error,
           first_value(heddle_has_code(a.error_codes, a.error, 'heddle.held')) OVER (PARTITION BY a.declined ORDER BY a.finished_at DESC)::bool AS held,
           first_value(heddle_has_code(a.error_codes, a.error, 'heddle.codec')) OVER (PARTITION BY a.declined ORDER BY a.finished_at DESC)::bool AS codec_failed
      FROM (SELECT * FROM (SELECT n.workflow_id, n.node, n.turn, n.attempt FROM jobs n
                            WHERE n.state = StateReleased() AND n.route = s.route AND n.key = s.key AND n.priority = s.priority AND n.run_at >= COALESCE(s.low, statement_timestamp())
                            ORDER BY n.run_at LIMIT @max_read::int4) due
             WHERE due.turn > due.attempt LIMIT @max_rows::int4) j
     CROSS JOIN LATERAL (SELECT i.turn, i.attempt, i.how, i.error, i.error_codes, i.finished_at, (i.how = 3 AND heddle_has_code(i.error_codes, i.error, 'heddle.declined'))::bool AS declined FROM attempts i
                          WHERE i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 1) a
     WHERE a.declined OR a.how = 8 OR a.how = 3 AND EXISTS (SELECT FROM unnest(@codes::text[]) code WHERE heddle_has_code(a.error_codes, a.error, code))
     ORDER BY a.declined, a.turn - a.attempt DESC, a.finished_at) l
 ORDER BY l.finished_at;

-- name: LastRefusals :many
-- Errors of the latest attempts of jobs, if those were turned away or declined.
SELECT (u.ord)::int4 AS ord, COALESCE(a.error, '')::text AS error, a.error_codes
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u
 CROSS JOIN LATERAL (SELECT i.how, i.error, i.error_codes FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY i.turn DESC LIMIT 1) a
 WHERE a.how = 8 OR a.how = 3 AND (EXISTS (SELECT FROM unnest(@codes::text[]) code WHERE heddle_has_code(a.error_codes, a.error, code)) OR heddle_has_code(a.error_codes, a.error, 'heddle.declined'));

-- name: LastSuccesses :many
-- The last minute in which a job of each of these kinds succeeded, if there is one since.
SELECT r.kind, max(m.minute)::timestamptz AS minute FROM stats_minutely m JOIN routes r ON r.id = m.route
 WHERE m.minute >= @since AND m.succeeded > 0 AND r.kind = ANY(@kinds::text[]) GROUP BY r.kind;

-- name: DueOfRoutes :many
-- Due jobs of these routes that have another key than @but, counted up to @max_rows, and when the oldest became due.
SELECT r.route::int4 AS route, w.jobs, w.oldest
  FROM unnest(@routes::int4[]) AS r (route)
 CROSS JOIN LATERAL (
    SELECT count(*) AS jobs, min(d.run_at)::timestamptz AS oldest
      FROM (SELECT j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = r.route AND j.run_at <= now() AND j.key IS DISTINCT FROM sqlc.narg(but)::text LIMIT @max_rows) d) w
 WHERE w.jobs > 0;

-- name: ActiveSchedules :many
SELECT id, name FROM schedules WHERE paused_at IS NULL AND name > @after::text ORDER BY name LIMIT @max_rows;

-- name: LockProblems :exec
-- One transaction at a time. A lock on the table would wait for its vacuum.
SELECT pg_advisory_xact_lock(lock_key # 1) FROM fence;

-- name: ToldProblems :many
SELECT * FROM problems ORDER BY key;

-- name: KeepProblems :exec
INSERT INTO problems (key, seen_at, ended_at, returns, body)
SELECT unnest(@keys::text[]), unnest(@seen_ats::timestamptz[]), unnest(@ended_ats::timestamptz[]), unnest(@returns::int4[]), unnest(@bodies::bytea[])
ON CONFLICT (key) DO UPDATE SET seen_at = excluded.seen_at, ended_at = excluded.ended_at, returns = excluded.returns, body = excluded.body;

-- name: ForgetProblems :exec
DELETE FROM problems WHERE ended_at < @before;

-- name: HeldJobs :many
-- Jobs of @kind that are not due, and whose last attempt was held by its worker before @before.
SELECT j.workflow_id, j.node FROM jobs j
 CROSS JOIN LATERAL (SELECT i.how, i.error, i.error_codes, i.finished_at FROM attempts i
                      WHERE i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 1) a
 WHERE j.state = StateReleased() AND j.route = ANY(ARRAY(SELECT r.id FROM routes r WHERE r.kind = @kind::text)) AND j.run_at > now() AND j.turn > j.attempt
   AND a.how IN (3, 8) AND heddle_has_code(a.error_codes, a.error, 'heddle.held') AND a.finished_at < @before::timestamptz
 LIMIT @max_rows::int4;

-- name: AddUnreadFailures :exec
-- The flows must still be in jobs. Another transaction may be removing old rows too, so this one does not wait for them.
WITH removed AS (
    DELETE FROM unread_failures u
     WHERE (u.at, u.run, u.node) IN (SELECT i.at, i.run, i.node FROM unread_failures i WHERE i.at < least(now(), @engine_time::timestamptz) - interval '1 day' ORDER BY i.at
                                      LIMIT 100 + cardinality(@ids::uuid[]) FOR UPDATE SKIP LOCKED)
)
INSERT INTO unread_failures (run, node, route)
SELECT j.workflow_id, j.node, j.route
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  JOIN jobs j ON j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node
ON CONFLICT DO NOTHING;

-- name: UnreadFailures :many
-- The newest ones of the last day, without those of deleted runs.
SELECT u.at, u.run, u.route
  FROM unread_failures u
 WHERE u.at >= now() - interval '1 day'
   AND (EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = u.run AND f.node = u.node OFFSET 0)
        OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = u.run AND j.node = u.node OFFSET 0))
 ORDER BY u.at DESC LIMIT @max_rows;

-- name: QueuesWithEnds :many
-- The queues in which an attempt has ended since a minute.
SELECT DISTINCT r.queue FROM stats_minutely m JOIN routes r ON r.id = m.route WHERE m.minute >= @since;

-- name: LongDueJobs :many
-- The first jobs of each of these routes that have been due since a time.
SELECT r.route::int4 AS route, d.workflow_id, d.node, d.run_at
  FROM unnest(@routes::int4[]) AS r (route)
 CROSS JOIN LATERAL (SELECT j.workflow_id, j.node, j.run_at FROM jobs j WHERE j.state = StateReleased() AND j.route = r.route AND j.run_at <= @since::timestamptz LIMIT @max_rows) d
 ORDER BY d.run_at;

-- name: HasSubmittedSince :one
SELECT EXISTS (SELECT FROM audit_trail t WHERE t.author = @author AND t.type = 'submission' AND t.at >= @since);
