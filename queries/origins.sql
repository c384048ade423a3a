-- Runs that other runs have started. See engine/store/origin.go.

-- name: SendersOfDeliveries :many
-- What the runs that rows of the outbox start get from their senders. A row that has been removed is left out.
SELECT o.number, heddle_first_run(o.workflow_id)::uuid AS first_run, sender.opts::bytea AS opts,
       (SELECT c.body FROM calls c WHERE c.workflow_id = o.workflow_id AND c.node = o.node AND c.place = o.place)::bytea AS call,
       coalesce(history.era - history.counted_eras, 0)::int4 AS laps, coalesce(history.forgotten::text, '')::text AS forgotten
  FROM outbox o
 CROSS JOIN LATERAL (SELECT j.opts FROM jobs j WHERE j.workflow_id = o.workflow_id AND j.node = o.node
                     UNION ALL
                     SELECT f.opts FROM finished_jobs f WHERE f.workflow_id = o.workflow_id AND f.node = o.node
                     LIMIT 1) sender
  LEFT JOIN LATERAL (SELECT x.era, x.counted_eras, x.forgotten FROM flows x WHERE x.workflow_id = o.workflow_id AND x.node = o.node LIMIT 1) history ON true
 WHERE o.number = ANY(@numbers::int8[]);

-- name: LaterRunsOfChains :many
-- The newest runs of each chain, other than its first.
SELECT later.workflow_id FROM (SELECT unnest(@first_runs::uuid[]) AS id) r
 CROSS JOIN LATERAL (SELECT x.workflow_id FROM flows x WHERE x.origin = r.id ORDER BY x.workflow_id DESC LIMIT @max_rows) later
 LIMIT @max_rows;

-- name: JobsStartedBy :many
-- The first jobs of the runs that have one of these starters, without the runs that Again has ended.
SELECT started.workflow_id, started.node FROM (SELECT unnest(@hashes::int8[]) AS hash) r
 CROSS JOIN LATERAL (SELECT t.workflow_id, t.node FROM tags t WHERE t.hash = r.hash OFFSET 0) started
 WHERE NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = started.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
 LIMIT @max_rows;

-- name: OptionsOfFirstJobs :many
-- For each run that exists, the options of its first job that is not a wait.
SELECT (r.id)::uuid AS id, earliest.opts::bytea AS opts FROM (SELECT unnest(@ids::uuid[]) AS id) r
 CROSS JOIN LATERAL (
    SELECT either.opts FROM (
        (SELECT j.node, j.opts FROM jobs j WHERE j.workflow_id = r.id AND j.route + 0 > 0 ORDER BY j.node LIMIT 1)
        UNION ALL
        (SELECT f.node, f.opts FROM finished_jobs f WHERE f.workflow_id = r.id AND f.route + 0 > 0
            AND f.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY f.node LIMIT 1)) either
     ORDER BY either.node LIMIT 1) earliest;
