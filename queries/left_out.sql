-- Jobs that are left out. Writers hold the lock of the workflow.

-- name: RememberLeftOut :exec
INSERT INTO left_out (workflow_id, key) SELECT @id, unnest(@keys::text[]) ON CONFLICT DO NOTHING;

-- name: LeftOutAmong :many
SELECT DISTINCT l.workflow_id, l.key
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@keys::text[]) AS key) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.key FROM left_out i WHERE i.workflow_id = r.id AND i.key = r.key LIMIT 1) l
 ORDER BY l.workflow_id, l.key;

-- name: AnyLeftOut :many
SELECT key FROM left_out WHERE workflow_id = @id LIMIT 1;

-- name: NoteLeftOut :exec
-- reason is an encoded JobOptions. Two encoded messages in a row are read as one that has the fields of both.
WITH open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), opts = coalesce(j.opts, '') || @reason::bytea
     WHERE j.workflow_id = @id AND j.node = ANY(@nodes::int4[]) AND @reason::bytea <> ''
), finished AS (
    UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), opts = coalesce(f.opts, '') || @reason::bytea
     WHERE f.workflow_id = @id AND f.node = ANY(@nodes::int4[]) AND @reason::bytea <> ''
)
INSERT INTO audit (workflow_id, node, action, note, author)
SELECT @id, unnest(@nodes::int4[]), 'leave out', nullif(@note::text, ''), nullif(@author::text, '');

-- name: RemoveLeftOut :exec
DELETE FROM left_out WHERE workflow_id = ANY(@ids::uuid[]);
