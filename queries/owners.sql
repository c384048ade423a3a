-- The workflows in which one of these workers has ended an attempt after its time. Each
-- workflow comes with the range of nodes to look at.
-- name: WorkedIn :many
SELECT DISTINCT (r.id)::uuid AS id
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@firsts::int4[]) AS first_node, unnest(@lasts::int4[]) AS last_node) r
 CROSS JOIN LATERAL (
       SELECT 1 FROM finished_jobs f
        WHERE f.workflow_id = r.id AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.node BETWEEN r.first_node AND r.last_node
          AND f.finished_at >= (@since::timestamptz[])[array_position(@workers::text[], f.worker)]
        UNION ALL
       SELECT 1 FROM attempts a
        WHERE a.workflow_id = r.id AND a.workflow_id BETWEEN @first::uuid AND @last::uuid AND a.node BETWEEN r.first_node AND r.last_node
          AND a.finished_at >= (@since::timestamptz[])[array_position(@workers::text[], a.worker)]
        LIMIT 1) found;
