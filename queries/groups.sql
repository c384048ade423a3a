-- name: InsertGroupRanges :exec
INSERT INTO group_ranges (workflow_id, los, grps, groups, merged) VALUES (@workflow_id, @los::int4[], @grps::int4[], @groups, @merged);

-- name: InsertGroups :exec
INSERT INTO groups (workflow_id, grp, batch, box, node, first_node, last_node, rank, last_rank, size, x, y, width, height, is_batch, label, kind)
SELECT u.workflow_id, u.grp, u.batch, u.box, NULLIF(u.node, 0), u.first_node, u.last_node, u.rank, u.last_rank, u.size, u.x, u.y, u.width, u.height, u.is_batch, u.label, u.kind
  FROM (SELECT unnest(@workflow_ids::uuid[]) AS workflow_id, unnest(@grps::int4[]) AS grp, unnest(@batches::int4[]) AS batch, unnest(@boxes::int4[]) AS box,
               unnest(@nodes::int4[]) AS node, unnest(@first_nodes::int4[]) AS first_node, unnest(@last_nodes::int4[]) AS last_node,
               unnest(@ranks::int4[]) AS rank, unnest(@last_ranks::int4[]) AS last_rank, unnest(@sizes::int4[]) AS size,
               unnest(@xs::float8[]) AS x, unnest(@ys::float8[]) AS y, unnest(@widths::float8[]) AS width, unnest(@heights::float8[]) AS height,
               unnest(@is_batches::bool[]) AS is_batch, unnest(@labels::text[]) AS label, unnest(@kinds::text[]) AS kind) u;

-- name: InsertGroupEdges :exec
INSERT INTO group_edges (workflow_id, from_grp, to_grp, on_set, size)
SELECT unnest(@workflow_ids::uuid[]), unnest(@from_grps::int4[]), unnest(@to_grps::int4[]), unnest(@on_sets::int2[]), unnest(@sizes::int4[]);

-- name: ListGroups :many
SELECT * FROM groups WHERE workflow_id = @workflow_id ORDER BY grp;

-- name: ListGroupEdges :many
SELECT from_grp, to_grp, on_set, size FROM group_edges WHERE workflow_id = @workflow_id ORDER BY from_grp, to_grp;

-- name: GetGroupRanges :many
SELECT * FROM group_ranges WHERE workflow_id = @workflow_id;

-- name: GroupCounts :many
-- Jobs of a workflow up to a number, by card (cards[i] from los[i] on, or -1 for none) and by state: 1 to
-- 5 as in heddle.v1.State for open ones, of which those in @leased run;
-- 10 + outcome for ended ones. The times are those of the ended jobs that have run. Those are also
-- grouped by how many of the sorted repair_times precede their start.
SELECT coalesce((@cards::int4[])[width_bucket(j.node, @los::int4[])], -1)::int4 AS card,
       (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.node = ANY(@leased::int4[]) THEN APIStateRunning() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state,
       (coalesce(j.flags, 0) & FlagProducer() <> 0)::bool AS is_producer, 0::int4 AS repairs_before,
       count(*) AS jobs, NULL::timestamptz AS first_start, NULL::timestamptz AS last_end
  FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node <= @last_node::int4 GROUP BY 1, 2, 3
UNION ALL
SELECT coalesce((@cards::int4[])[width_bucket(f.node, @los::int4[])], -1)::int4, (10 + f.outcome)::int4, coalesce(f.flags, 0) & FlagProducer() <> 0,
       coalesce(width_bucket(f.started_at, @repair_times::timestamptz[]), 0), count(*), min(f.started_at), max(f.finished_at) FILTER (WHERE f.started_at IS NOT NULL)
  FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node <= @last_node::int4 GROUP BY 1, 2, 3, 4;

-- name: GroupBatchCounts :many
-- Batches of a workflow by state and outcome, and by card and repair as in GroupCounts.
SELECT coalesce((@cards::int4[])[width_bucket(b.node, @los::int4[])], -1)::int4 AS card, b.state, b.outcome,
       coalesce(width_bucket(b.started_at, @repair_times::timestamptz[]), 0)::int4 AS repairs_before, count(*) AS batches,
       min(b.started_at)::timestamptz AS first_start, (max(b.finished_at) FILTER (WHERE b.started_at IS NOT NULL))::timestamptz AS last_end
  FROM batches b WHERE b.workflow_id = @workflow_id GROUP BY 1, 2, 3, 4;
