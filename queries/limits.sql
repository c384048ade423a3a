-- name: ListLimits :many
SELECT match, COALESCE(running, 0)::int4 AS running, COALESCE(rate, 0)::int4 AS rate, COALESCE(per_us, 0)::int8 AS per_us, smooth,
       COALESCE(weight, 0)::float8 AS weight
  FROM limits ORDER BY match;

-- name: PutLimit :execrows
-- No row: the rule is there already.
INSERT INTO limits (match, running, rate, per_us, smooth, weight)
VALUES (@match, nullif(@running::int4, 0), nullif(@rate::int4, 0), nullif(@per_us::int8, 0), @smooth, nullif(@weight::float8, 0))
ON CONFLICT (match) DO UPDATE
   SET running = excluded.running, rate = excluded.rate, per_us = excluded.per_us, smooth = excluded.smooth, weight = excluded.weight
 WHERE (limits.running, limits.rate, limits.per_us, limits.smooth, limits.weight)
       IS DISTINCT FROM (excluded.running, excluded.rate, excluded.per_us, excluded.smooth, excluded.weight);

-- name: LockLimit :many
SELECT COALESCE(running, 0)::int4 AS running, COALESCE(rate, 0)::int4 AS rate, COALESCE(per_us, 0)::int8 AS per_us, smooth,
       COALESCE(weight, 0)::float8 AS weight, overwritten
  FROM limits WHERE match = @match FOR UPDATE;

-- name: SetOverwrittenLimit :exec
UPDATE limits SET overwritten = sqlc.narg(overwritten)::text WHERE match = @match AND overwritten IS DISTINCT FROM sqlc.narg(overwritten)::text;

-- name: DeleteLimit :execrows
DELETE FROM limits WHERE match = @match;

-- name: ListClosings :many
SELECT resource, until FROM closings WHERE until > clock_timestamp() ORDER BY resource;

-- name: CloseResource :exec
WITH over AS (DELETE FROM closings WHERE until < clock_timestamp() AND resource <> @resource)
INSERT INTO closings (resource, until) VALUES (@resource, @until)
ON CONFLICT (resource) DO UPDATE
   SET until = greatest(closings.until, excluded.until), since = CASE WHEN closings.until < now() THEN now() ELSE closings.since END;

-- name: OpenResource :execrows
DELETE FROM closings WHERE resource = @resource;

-- name: Refusals :one
-- How often a job was throttled since its last attempt that counted or its last retry by hand,
-- and since when.
SELECT count(*)::int4 AS times, COALESCE(min(a.finished_at), now())::timestamptz AS since
  FROM attempts a
 WHERE a.workflow_id = @id AND a.node = @node AND a.how = 8
   AND a.turn > COALESCE((SELECT max(i.turn) FROM attempts i WHERE i.workflow_id = @id AND i.node = @node AND i.how NOT IN (3, 4, 8)), -1);

-- name: AdoptedAt :one
SELECT adopted_at FROM fence;

-- name: KeepStarts :exec
INSERT INTO starts (resource, over_at, per_us, runs)
SELECT u.resource, u.over_at, u.per_us, u.runs::int8[]
  FROM (SELECT unnest(@resources::text[]) AS resource, unnest(@over_ats::timestamptz[]) AS over_at, unnest(@pers_us::int8[]) AS per_us,
               unnest(@runs::text[]) AS runs) u
ON CONFLICT (resource) DO UPDATE SET over_at = excluded.over_at, per_us = excluded.per_us, runs = excluded.runs;

-- name: ListStarts :many
SELECT resource, per_us, runs FROM starts WHERE over_at > clock_timestamp();

-- name: ForgetStarts :exec
DELETE FROM starts WHERE over_at <= least(now(), @engine_time::timestamptz);
