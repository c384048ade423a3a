-- name: KeepPart :exec
-- A part may come twice: its answer was lost.
INSERT INTO request_parts (request, part, body) VALUES (@request, @part, @body)
    ON CONFLICT (request, part) DO UPDATE SET body = excluded.body;

-- name: CountParts :one
SELECT count(*) FROM request_parts WHERE request = @request;

-- name: ReadPart :one
SELECT body FROM request_parts WHERE request = @request AND part = @part;

-- name: RemoveParts :exec
DELETE FROM request_parts WHERE request = @request;

-- name: RemoveStaleParts :exec
-- Parts whose last one never came. The table is small.
DELETE FROM request_parts WHERE created_at < least(now(), @engine_time::timestamptz) - interval '1 hour';
