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
WITH r AS MATERIALIZED (
    SELECT @id::uuid AS id, unnest(@nodes::int4[]) AS node
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), opts = coalesce(j.opts, '') || @reason::bytea
     FROM r WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node AND @reason::bytea <> ''
), finished AS (
    UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), opts = coalesce(f.opts, '') || @reason::bytea
     FROM r WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node AND @reason::bytea <> ''
)
INSERT INTO audit (workflow_id, node, action, note, author)
SELECT @id, unnest(@nodes::int4[]), 'leave out', nullif(@note::text, ''), nullif(@author::text, '');

-- name: RemoveLeftOut :exec
DELETE FROM left_out WHERE workflow_id = ANY(@ids::uuid[]);
