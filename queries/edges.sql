-- name: InsertEdges :exec
INSERT INTO edges (workflow_id, parent, child, on_set)
SELECT unnest(@workflow_ids::uuid[]), unnest(@parents::int4[]), unnest(@children::int4[]), unnest(@on_sets::int2[]);

-- name: EdgesAmong :many
-- The edges whose child is one of these nodes.
SELECT e.parent, e.child, e.on_set FROM (SELECT DISTINCT unnest(@children::int4[]) AS node ORDER BY 1) r
 CROSS JOIN LATERAL (SELECT * FROM edges i WHERE i.workflow_id = @workflow_id AND i.child = r.node ORDER BY i.parent LIMIT @max_rows) e
 ORDER BY r.node, e.parent LIMIT @max_rows;
