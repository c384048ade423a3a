-- name: InsertPayloads :exec
INSERT INTO payloads (workflow_id, node, slot, body)
SELECT unnest(@workflow_ids::uuid[]), unnest(@nodes::int4[]), unnest(@slots::int2[]), unnest(@bodies::bytea[]);

-- name: PutPayloads :exec
-- Unlike InsertPayloads, it replaces stored payloads.
INSERT INTO payloads (slot, workflow_id, node, body)
SELECT @slot::int2, unnest(@ids::uuid[]), unnest(@nodes::int4[]), unnest(@bodies::bytea[])
ON CONFLICT (workflow_id, node, slot) DO UPDATE SET body = excluded.body;

-- name: ReadPayloads :many
SELECT p.workflow_id, p.node, p.body
  FROM (SELECT unnest(@workflow_ids::uuid[]) AS workflow_id, unnest(@nodes::int4[]) AS node) u
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.body FROM payloads i WHERE i.workflow_id = u.workflow_id AND i.node = u.node AND i.slot = @slot::int2
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid LIMIT 1) p;

-- name: ArgsOfJobs :many
-- The first bytes of the arguments of jobs, wherever they are. ord counts the jobs from 1.
SELECT u.ord::int4 AS ord, substring(j.args FOR @most::int4)::bytea AS args
  FROM (SELECT unnest(@workflow_ids::uuid[]) AS workflow_id, unnest(@nodes::int4[]) AS node, generate_series(1, cardinality(@nodes::int4[])) AS ord) u
 CROSS JOIN LATERAL (
    SELECT o.args FROM jobs o WHERE o.workflow_id = ANY(ARRAY[u.workflow_id]) AND o.node = u.node AND o.args IS NOT NULL
    UNION ALL SELECT f.args FROM finished_jobs f WHERE f.workflow_id = u.workflow_id AND f.node = u.node
                 AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.args IS NOT NULL
    UNION ALL SELECT p.body FROM payloads p WHERE p.workflow_id = u.workflow_id AND p.node = u.node AND p.slot = 0
                 AND p.workflow_id BETWEEN @first::uuid AND @last::uuid
    LIMIT 1) j;
