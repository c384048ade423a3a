-- Which runs are in the reach of a restricted caller. Queues are given as patterns for LIKE. Routes below 0 are those
-- of waits, which are in no queue.

-- name: AddOwners :exec
INSERT INTO run_owners (workflow_id, owner) SELECT unnest(@ids::uuid[]), unnest(@owners::text[]) ON CONFLICT DO NOTHING;

-- name: InheritOwners :exec
INSERT INTO run_owners (workflow_id, owner)
SELECT @successor::uuid, o.owner FROM run_owners o WHERE o.workflow_id = @holder ON CONFLICT DO NOTHING;

-- name: ReadOwnership :many
-- For each id, in order: the run that does the work of that submission, the live run of its chain, whether the caller
-- owns one of the two, and whether anything is stored under the id.
SELECT named.run, chain.live_run,
       EXISTS (SELECT FROM run_owners o WHERE o.workflow_id = ANY(ARRAY[named.run, chain.live_run]) AND o.owner = r.caller OFFSET 0) AS owned,
       EXISTS (SELECT FROM submissions s WHERE s.workflow_id = named.run OFFSET 0) AS in_inbox,
       (d.run IS NOT NULL OR chain.live_run <> r.id
        OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.id AND j.node = 1 OFFSET 0)
        OR EXISTS (SELECT FROM workflows w WHERE w.id = r.id OFFSET 0)
        OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = 1 AND f.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0)
        OR EXISTS (SELECT FROM unique_keys k WHERE k.workflow_id = r.id OFFSET 0))::bool AS is_stored
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@callers::text[]) AS caller) r
  LEFT JOIN LATERAL (SELECT i.run FROM keyed i WHERE i.workflow_id = r.id LIMIT 1) d ON true
 CROSS JOIN LATERAL (SELECT coalesce(d.run, r.id)::uuid AS run OFFSET 0) named
 CROSS JOIN LATERAL (SELECT heddle_last_run(named.run)::uuid AS live_run OFFSET 0) chain
 ORDER BY r.ord;

-- name: CompareRunsWithScope :one
-- The tenant is packed into the column key; see package resource.
WITH run_jobs AS NOT MATERIALIZED (
    SELECT j.route, j.key FROM jobs j WHERE j.workflow_id = ANY(ARRAY[@run::uuid, @live_run::uuid]) AND j.route + 0 > 0
    UNION ALL
    SELECT f.route, f.key FROM finished_jobs f WHERE f.workflow_id = ANY(ARRAY[@run::uuid, @live_run::uuid]) AND f.route + 0 > 0
)
SELECT EXISTS (SELECT FROM run_jobs) AS has_jobs,
       EXISTS (SELECT FROM run_jobs x
                WHERE x.route NOT IN (SELECT t.id FROM routes t WHERE t.queue LIKE ANY(@queues::text[]))
                   OR @tenant::text <> '' AND NOT (starts_with(x.key, chr(1)) AND split_part(x.key, chr(2), 2) = @tenant::text)) AS has_jobs_outside;

-- name: HasOpenJobInQueues :one
SELECT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = ANY(ARRAY[@run::uuid])
                  AND j.route + 0 = ANY(ARRAY(SELECT t.id FROM routes t WHERE t.id > 0 AND t.queue LIKE ANY(@queues::text[]))));

-- name: RemoveOwners :exec
DELETE FROM run_owners WHERE workflow_id = @id;

-- name: RemoveOwnersOfRemovedRuns :many
-- Examines the next rows in a span of ids, and returns the last id of them. A run that still holds its unique key, or
-- has yet to be created, keeps its owners.
WITH examined AS (
    SELECT i.workflow_id FROM run_owners i WHERE i.workflow_id > @after_id::uuid AND i.workflow_id < @before_id::uuid ORDER BY i.workflow_id LIMIT @max_rows
), removed AS (
    DELETE FROM run_owners o WHERE o.workflow_id = ANY(ARRAY(
        SELECT e.workflow_id FROM examined e
         WHERE NOT EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = e.workflow_id AND f.node = 1 OFFSET 0)
           AND NOT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = e.workflow_id AND j.node = 1 OFFSET 0)
           AND NOT EXISTS (SELECT FROM workflows w WHERE w.id = e.workflow_id OFFSET 0)
           AND NOT EXISTS (SELECT FROM unique_keys k WHERE k.workflow_id = e.workflow_id OR k.next_id = e.workflow_id OFFSET 0)))
)
SELECT x.workflow_id FROM examined x ORDER BY x.workflow_id DESC LIMIT 1;
