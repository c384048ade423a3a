-- The parts of large additions. A part is uploaded, then accepted together with the first nodes of its addition, and
-- is deleted when its jobs join their batches. The table has one row for thousands of jobs, and is usually empty.

-- name: PutPart :exec
-- A part may come twice, because its response was lost. One that is accepted stays as it is.
INSERT INTO addition_parts AS p (workflow_id, upload_id, part, jobs, containers, identities, names, kinds, queues, keys, priorities, max_attempts, run_ats, args, opts)
VALUES (@id, @upload_id, @part, cardinality(@containers::int4[]), @containers::int4[], @identities::uuid[], @names::text[], @kinds::text[], @queues::text[],
        @keys::text[], @priorities::int2[], @max_attempts::int2[], @run_ats::int8[], @args::bytea[], @opts::bytea[])
ON CONFLICT (workflow_id, upload_id, part) DO UPDATE
   SET created_at = now(), jobs = excluded.jobs, containers = excluded.containers, identities = excluded.identities, names = excluded.names,
       kinds = excluded.kinds, queues = excluded.queues, keys = excluded.keys, priorities = excluded.priorities,
       max_attempts = excluded.max_attempts, run_ats = excluded.run_ats, args = excluded.args, opts = excluded.opts, twins = NULL
 WHERE p.batch IS NULL;

-- name: SummaryOfPart :many
SELECT created_at, containers, identities, names FROM addition_parts WHERE workflow_id = @id AND upload_id = @upload_id AND part = @part AND batch IS NULL;

-- name: SetTwinsOfPart :exec
UPDATE addition_parts SET twins = @twins::int4[] WHERE workflow_id = @id AND upload_id = @upload_id AND part = @part AND batch IS NULL;

-- name: NamesOfMembers :many
-- Without those of replaced jobs; see TakenNames. The ranges are merged, so that a member is not compared with each addition.
WITH replaced AS MATERIALIZED (
    SELECT coalesce(range_agg(int4range(a.first_node, a.first_node + a.nodes)), '{}') AS nodes FROM append_keys a
     WHERE a.workflow_id = @id AND a.replaced AND a.first_node > @batch::int4
       AND EXISTS (SELECT FROM cascades c WHERE c.workflow_id = @id AND c.node = @batch::int4)
)
SELECT j.name::text AS name FROM jobs j WHERE j.workflow_id = @id AND j.batch = @batch::int4 AND j.name IS NOT NULL
   AND NOT (SELECT r.nodes FROM replaced r) @> j.node
UNION ALL
SELECT f.name::text FROM finished_jobs f WHERE f.workflow_id = @id AND f.batch = @batch::int4 AND f.name IS NOT NULL
   AND NOT (SELECT r.nodes FROM replaced r) @> f.node
UNION ALL
SELECT b.name::text FROM batches b WHERE b.workflow_id = @id AND b.parent = @batch::int4 AND b.name IS NOT NULL;

-- name: IncomingJobs :one
SELECT coalesce(sum(jobs), 0)::int8 FROM addition_parts WHERE workflow_id = @id AND batch IS NOT NULL;

-- name: AcceptParts :exec
-- A part that was replaced since its check has another created_at, and is not accepted.
UPDATE addition_parts p
   SET batch = @batch::int4, first_node = @first_node::int4, by_node = @by_node::int4, at_once = @at_once::bool, cleanup = @cleanup::bool, scopes = r.scopes
  FROM (SELECT unnest(@parts::int4[]) AS part, unnest(@created_ats::timestamptz[]) AS created_at, unnest(@scopes::bytea[]) AS scopes) r
 WHERE p.workflow_id = @id AND p.upload_id = @upload_id AND p.part = r.part AND p.created_at = r.created_at AND p.batch IS NULL;

-- name: DropUpload :exec
DELETE FROM addition_parts WHERE workflow_id = @id AND upload_id = @upload_id AND batch IS NULL;

-- name: NextAcceptedPart :many
-- The lowest number comes first, so a short addition does not wait for the end of a long one.
SELECT p.* FROM addition_parts p
 WHERE (p.workflow_id, p.upload_id, p.part) = (
    SELECT n.workflow_id, n.upload_id, n.part FROM addition_parts n WHERE n.batch IS NOT NULL ORDER BY n.part, n.created_at LIMIT 1);

-- name: DropPart :exec
DELETE FROM addition_parts WHERE workflow_id = @id AND upload_id = @upload_id AND part = @part;

-- name: PutAddedPart :exec
-- See queries/additions.sql for the key.
INSERT INTO append_keys (workflow_id, key, first_node, nodes, by_node, is_part)
VALUES (@id, chr(31) || @first_node::int4 || CASE WHEN @at_once::bool THEN '/' ELSE '' END, @first_node::int4, @nodes, @by_node::int4, true);

-- name: RemoveAbandonedUploads :exec
DELETE FROM addition_parts WHERE batch IS NULL AND (workflow_id, upload_id) IN (
    SELECT workflow_id, upload_id FROM addition_parts GROUP BY workflow_id, upload_id HAVING max(created_at) < least(now(), @engine_time::timestamptz) - interval '1 day');

-- name: RemoveAdditionParts :exec
DELETE FROM addition_parts WHERE workflow_id = ANY(@ids::uuid[]);
