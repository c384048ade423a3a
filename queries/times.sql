-- When the nodes of a run were added, and what they waited for. See "What a node waited for" in engine/views/DESIGN.md.

-- name: NodeTimes :many
-- is_passed_over: the node has finished without ever having had its turn. LastFinishedMember has the same condition.
WITH r AS (SELECT DISTINCT unnest(@nodes::int4[]) AS node)
SELECT j.node, false AS is_batch, coalesce(j.batch, 0)::int4 AS batch, coalesce(j.released_by, 0)::int4 AS released_by, coalesce(j.flags, 0)::int4 AS flags, j.route,
       (coalesce(j.join_k, 0) > 0)::bool AS is_join, (coalesce(j.life, 0) > 0)::bool AS was_reset, (j.state = StateBlocked())::bool AS is_blocked, false AS is_passed_over,
       j.run_at, NULL::timestamptz AS started_at, NULL::timestamptz AS finished_at, (CASE WHEN j.route < 0 THEN j.opts END)::bytea AS wait_options
  FROM r CROSS JOIN LATERAL (SELECT * FROM jobs i WHERE i.workflow_id = @id AND i.node = r.node LIMIT 1) j
UNION ALL
SELECT f.node, false, coalesce(f.batch, 0), coalesce(f.released_by, 0), coalesce(f.flags, 0), f.route, coalesce(f.join_k, 0) > 0, coalesce(f.life, 0) > 0, false,
       f.started_at IS NULL AND (f.outcome = OutcomeCancelled() AND coalesce(f.flags, 0) & FlagReleased() = 0
                              OR f.outcome = OutcomeSkipped() AND (coalesce(f.flags, 0) & FlagSelfSkipped() = 0 OR f.attempt = 0)),
       f.run_at, f.started_at, f.finished_at, CASE WHEN f.route < 0 THEN f.opts END
  FROM r CROSS JOIN LATERAL (SELECT * FROM finished_jobs i WHERE i.workflow_id = @id AND i.node = r.node LIMIT 1) f
UNION ALL
SELECT b.node, true, b.parent, coalesce(b.released_by, 0), b.flags, 0, coalesce(b.join_k, 0) > 0, b.life > 0, b.state = StateBlocked(),
       b.started_at IS NULL AND b.state = StateEnded(), NULL, b.started_at, b.finished_at, NULL
  FROM r CROSS JOIN LATERAL (SELECT * FROM batches i WHERE i.workflow_id = @id AND i.node = r.node LIMIT 1) b;

-- name: RevertedEnds :many
-- When these jobs had finished before a repair reset them.
SELECT r.node::int4 AS node, a.finished_at FROM unnest(@nodes::int4[]) r (node)
 CROSS JOIN LATERAL (SELECT i.finished_at FROM attempts i WHERE i.workflow_id = @id AND i.node = r.node AND i.undone_at IS NOT NULL OFFSET 0) a;

-- name: LastFinishedMember :many
-- The direct member of a batch that finished last until a time, with or without those that were passed over (see NodeTimes).
-- An end that a later repair has reverted counts too.
SELECT x.node FROM (
    (SELECT f.node, f.finished_at FROM finished_jobs f
      WHERE f.workflow_id = @id AND f.node BETWEEN @lo::int4 AND @hi::int4 AND coalesce(f.batch, 0) = @batch::int4 AND coalesce(f.flags, 0) & FlagReplaced() = 0
        AND f.finished_at <= @until::timestamptz
        AND (@with_passed_over::bool OR NOT (f.started_at IS NULL AND (f.outcome = OutcomeCancelled() AND coalesce(f.flags, 0) & FlagReleased() = 0
                                                                    OR f.outcome = OutcomeSkipped() AND (coalesce(f.flags, 0) & FlagSelfSkipped() = 0 OR f.attempt = 0))))
      ORDER BY f.finished_at DESC, f.node DESC LIMIT 1)
    UNION ALL
    (SELECT b.node, b.finished_at FROM batches b
      WHERE b.workflow_id = @id AND b.node BETWEEN @lo::int4 AND @hi::int4 AND b.parent = @batch::int4 AND b.state = StateEnded() AND b.finished_at <= @until::timestamptz
        AND b.flags & FlagBatchReplaced() = 0 AND (@with_passed_over::bool OR b.started_at IS NOT NULL)
      ORDER BY b.finished_at DESC, b.node DESC LIMIT 1)
    UNION ALL
    (SELECT a.node, a.finished_at FROM attempts a
      WHERE a.workflow_id = @id AND a.node BETWEEN @lo::int4 AND @hi::int4 AND a.undone_at > @until::timestamptz AND a.finished_at <= @until::timestamptz
        AND EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = a.node AND coalesce(f.batch, 0) = @batch::int4 OFFSET 0)
      ORDER BY a.finished_at DESC, a.node DESC LIMIT 1)
) x ORDER BY x.finished_at DESC, x.node DESC LIMIT 1;

-- name: AdditionTimes :many
-- Those of these nodes that were not submitted with their run. added_at is NULL if an earlier release has added the node.
-- "first_node >= 0" selects the index append_keys_by_node.
SELECT r.id::uuid AS id, r.node::int4 AS node, a.added_at
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.first_node, i.nodes, i.added_at FROM append_keys i
                      WHERE i.workflow_id = r.id AND i.first_node >= 0 AND i.first_node <= r.node AND i.nodes + 0 > 0 ORDER BY i.first_node DESC LIMIT 1) a
 WHERE r.node < a.first_node + a.nodes;
