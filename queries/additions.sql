-- What jobs add to their workflows. The key of AddNow is stored as chr(31) || job || '/' || key,
-- and nodes from Then have the key chr(31) || first_node.

-- name: AdditionOfJob :many
-- What a job has added under a key. Old rows have the bare key, and no by_node.
SELECT a.first_node, a.nodes FROM unnest(ARRAY[chr(31) || @by_node::int4 || '/' || @key::text, @key::text]) r (key)
 CROSS JOIN LATERAL (SELECT i.first_node, i.nodes, i.by_node FROM append_keys i WHERE i.workflow_id = @id AND i.key = r.key LIMIT 1) a
 WHERE a.by_node IS NULL OR a.by_node = @by_node::int4;

-- name: PutAdditionOfJob :exec
INSERT INTO append_keys (workflow_id, key, first_node, nodes, by_node)
VALUES (@id, chr(31) || @by_node::int4 || '/' || @key::text, @first_node, @nodes, @by_node::int4)
ON CONFLICT DO NOTHING;

-- name: PutReturnedGraphs :exec
INSERT INTO append_keys (workflow_id, key, first_node, nodes, by_node)
SELECT r.id, chr(31) || r.first_node, r.first_node, r.nodes, r.by_node
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@first_nodes::int4[]) AS first_node, unnest(@nodes::int4[]) AS nodes, unnest(@by_nodes::int4[]) AS by_node) r
ON CONFLICT DO NOTHING;

-- name: Additions :many
-- In the order of their nodes. at_once: with AddNow.
SELECT first_node, nodes, by_node::int4 AS by_node, (strpos(key, '/') > 0)::bool AS at_once, coalesce(replaced, false)::bool AS replaced, added_at
  FROM append_keys WHERE workflow_id = @id AND by_node > 0 AND (replaced OR NOT @only_replaced::bool) ORDER BY first_node;

-- name: AdditionsToReplace :many
-- What these jobs have added, directly or through added jobs, and what earlier commands have replaced.
WITH RECURSIVE gone AS (
    SELECT node AS lo, node AS hi, false AS is_added FROM unnest(@nodes::int4[]) node
    UNION
    SELECT first_node, first_node + nodes - 1, true FROM append_keys k WHERE k.workflow_id = @id AND k.replaced AND k.by_node > 0
    UNION
    SELECT a.first_node, a.first_node + a.nodes - 1, true
      FROM gone g CROSS JOIN LATERAL (SELECT * FROM append_keys i WHERE i.workflow_id = @id AND i.by_node BETWEEN g.lo AND g.hi AND i.replaced IS NULL OFFSET 0) a
)
SELECT lo::int4 AS first_node, (hi - lo + 1)::int4 AS nodes FROM gone WHERE is_added;

-- name: ReplaceAdditions :exec
-- Of jobs whose inputs change, and of the jobs that those have added. Keys and names become free.
-- The jobs in the large batches are left to RenameReplaced.
WITH RECURSIVE gone AS (
    SELECT (r.id)::uuid AS id, (r.node)::int4 AS lo, (r.node)::int4 AS hi FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
    UNION
    SELECT a.workflow_id, a.first_node, a.first_node + a.nodes - 1
      FROM gone g CROSS JOIN LATERAL (SELECT * FROM append_keys i WHERE i.workflow_id = g.id AND i.by_node BETWEEN g.lo AND g.hi AND i.replaced IS NULL OFFSET 0) a
), keys AS (
    UPDATE append_keys a SET replaced = true, key = chr(31) || a.first_node || CASE WHEN strpos(a.key, '/') > 0 THEN '/' ELSE '' END
      FROM gone g WHERE a.workflow_id = ANY(ARRAY[g.id]) AND a.by_node BETWEEN g.lo AND g.hi AND a.replaced IS NULL
    RETURNING a.workflow_id, a.first_node, a.nodes
), named AS (
    -- Names in an added batch are in nobody's way.
    SELECT k.workflow_id AS id, k.first_node AS lo, k.first_node + k.nodes - 1 AS hi FROM keys k
), large AS (
    SELECT unnest(@large_ids::uuid[]) AS id, unnest(@large_batches::int4[]) AS batch
), open AS (
    UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), name = left(j.name, 45) || '~' || j.node
      FROM named n WHERE j.workflow_id = ANY(ARRAY[n.id]) AND j.node BETWEEN n.lo AND n.hi AND j.batch < n.lo AND coalesce(j.name, '') <> ''
       AND NOT EXISTS (SELECT FROM large l WHERE l.id = n.id AND l.batch = j.batch)
), finished AS (
    UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), name = left(f.name, 45) || '~' || f.node
      FROM named n WHERE f.workflow_id = ANY(ARRAY[n.id]) AND f.node BETWEEN n.lo AND n.hi AND f.batch < n.lo AND coalesce(f.name, '') <> ''
       AND NOT EXISTS (SELECT FROM large l WHERE l.id = n.id AND l.batch = f.batch)
)
UPDATE batches b SET name = left(b.name, 45) || '~' || b.node
  FROM named n WHERE b.workflow_id = ANY(ARRAY[n.id]) AND b.node BETWEEN n.lo AND n.hi AND b.parent < n.lo AND coalesce(b.name, '') <> '';

-- name: HeadersOfWorkflows :many
-- As JobOptions. A workflow without a digest was submitted as a single job, which has them.
SELECT w.id, (CASE WHEN w.digest IS NOT NULL THEN w.headers
                   ELSE coalesce((SELECT j.opts FROM jobs j WHERE j.workflow_id = w.id AND j.node = 1),
                                 (SELECT f.opts FROM finished_jobs f WHERE f.workflow_id = w.id AND f.node = 1)) END)::bytea AS headers
  FROM workflows w WHERE w.id = ANY(@ids::uuid[]);
