-- name: UseIndexes :exec
-- The statistics of an inbox are those of another moment.
SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true);

-- name: FirstSubmission :many
-- The lowest number in the inbox from a number on, also if another node is importing that row.
SELECT number FROM submissions WHERE part = 0 AND number >= @first::int8 ORDER BY number LIMIT 1;

-- name: TakeSubmissions :many
-- The oldest submissions from a number on that no other node is importing.
-- Their parts were committed together. Small ones come with their bodies.
SELECT workflow_id, number, created_at, coalesce('postgres:' || left(written_by, 63), '')::text AS author,
       (CASE WHEN parts = 1 AND octet_length(body) <= 16384 THEN body END)::bytea AS whole
  FROM submissions WHERE part = 0 AND number >= @first::int8 ORDER BY number, workflow_id LIMIT @max_rows FOR UPDATE SKIP LOCKED;

-- name: SubmissionParts :many
SELECT parts, body FROM submissions WHERE workflow_id = @workflow_id ORDER BY part;

-- name: RemoveSubmissions :exec
DELETE FROM submissions WHERE workflow_id = ANY(@ids::uuid[]);

-- name: AwaitSubmission :one
-- Waits for whoever is importing it.
SELECT part FROM submissions WHERE workflow_id = @workflow_id AND part = 0 FOR KEY SHARE;

-- name: KeepRefusals :exec
-- As lone jobs that have failed: outcome 2, with FlagRefused. An id that is taken keeps
-- what is there, unless that is a refusal, too.
INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, flags, outcome, priority, attempt, max_attempts, key, error)
SELECT r.id, now(), now(), 1, @route::int4, 0, FlagRefused(), OutcomeFailed(), 2, 0, 1, '', r.error
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@errors::text[]) AS error) r
 WHERE NOT EXISTS (SELECT FROM workflows w WHERE w.id = r.id OFFSET 0) AND NOT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.id AND j.node = 1 OFFSET 0)
ON CONFLICT (workflow_id, node) DO UPDATE SET error = excluded.error, finished_at = excluded.finished_at WHERE finished_jobs.flags & FlagRefused() <> 0;

-- name: ForgetRefusals :many
DELETE FROM finished_jobs f USING (SELECT unnest(@ids::uuid[]) AS id) r
 WHERE f.workflow_id = r.id AND f.node = 1 AND f.flags & FlagRefused() <> 0 AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
RETURNING f.workflow_id;

-- name: SubmissionLimits :one
-- What the engines say of their limits; see internal/protocol/bounds.
SELECT coalesce(obj_description('submissions'::regclass, 'pg_class'), '')::text;
