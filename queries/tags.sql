-- The index of tags.

-- name: InsertTags :exec
-- A row may be there already, because old data can have the tags of deleted jobs.
INSERT INTO tags (hash, workflow_id, node)
SELECT unnest(@hashes::int8[]), unnest(@workflow_ids::uuid[]), unnest(@nodes::int4[])
ON CONFLICT DO NOTHING;

-- name: RemoveTags :exec
DELETE FROM tags WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: RemoveTagsOfDay :exec
-- For a day whose tags are in a merged partition.
DELETE FROM tags WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid;

-- name: TagIndex :many
-- From which job on the index is complete. In data from before the index, there is no row until the next takeover.
SELECT t.workflow_id, t.node FROM tag_index t JOIN fence f ON f.epoch = t.epoch;

-- name: ExtendTagIndex :exec
UPDATE tag_index SET workflow_id = @low_workflow_id, node = @low_node WHERE workflow_id = @workflow_id AND node = @node;

-- name: OptionsBetween :many
-- One statement, so that a job that ends meanwhile is not missed.
SELECT j.workflow_id, j.node, j.opts FROM jobs j
 WHERE (j.workflow_id, j.node) < (@workflow_id::uuid, @node::int4) AND (j.workflow_id, j.node) >= (@low_workflow_id::uuid, @low_node::int4) AND j.opts IS NOT NULL
UNION ALL
SELECT f.workflow_id, f.node, f.opts FROM finished_jobs f
 WHERE f.workflow_id <= @workflow_id::uuid AND f.workflow_id >= @low_workflow_id::uuid
   AND (f.workflow_id, f.node) < (@workflow_id::uuid, @node::int4) AND (f.workflow_id, f.node) >= (@low_workflow_id::uuid, @low_node::int4) AND f.opts IS NOT NULL;

-- name: TaggedJobs :many
SELECT t.workflow_id, t.node FROM tags t
 WHERE t.hash = @hash AND t.workflow_id <= @workflow_id AND t.workflow_id >= @low_workflow_id
   AND (t.workflow_id, t.node) < (@workflow_id, @node::int4) AND (t.workflow_id, t.node) >= (@low_workflow_id, @low_node::int4)
 ORDER BY t.workflow_id DESC, t.node DESC LIMIT @max_rows;

-- name: TaggedWorkflows :many
SELECT w.* FROM tags t CROSS JOIN LATERAL (SELECT * FROM workflows i WHERE i.id = t.workflow_id LIMIT 1) w
 WHERE t.hash = @hash AND t.workflow_id < @id ORDER BY t.workflow_id DESC LIMIT @max_rows;

-- name: TaggedWorkflowsBetween :many
SELECT w.id, w.next_node, w.headers FROM tags t CROSS JOIN LATERAL (SELECT * FROM workflows i WHERE i.id = t.workflow_id LIMIT 1) w
 WHERE t.hash = @hash AND t.workflow_id <= @last AND t.workflow_id >= @first ORDER BY t.workflow_id DESC LIMIT @max_rows;

-- name: ReplaceTags :exec
-- Gives open jobs options with other tags, and changes the index to match. removed and added are arrays of hashes, as text.
WITH r AS (
    SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@opts::bytea[]) AS opts, unnest(@removed::text[]) AS removed, unnest(@added::text[]) AS added
), dropped AS (
    DELETE FROM tags t USING (SELECT r.id, r.node, unnest(r.removed::int8[]) AS hash FROM r) old
     WHERE t.hash = ANY(ARRAY[old.hash]) AND t.workflow_id = ANY(ARRAY[old.id]) AND t.node = old.node
), inserted AS (
    INSERT INTO tags (hash, workflow_id, node) SELECT unnest(r.added::int8[]), r.id, r.node FROM r ON CONFLICT DO NOTHING
)
UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), opts = nullif(r.opts, '') FROM r WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node;
