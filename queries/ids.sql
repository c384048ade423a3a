-- name: FindIDs :many
-- Ids of workflows and of jobs submitted alone, newest first. Each step finds the next one through
-- indexes, however many jobs a workflow has.
WITH RECURSIVE found AS (
    SELECT @before::uuid AS id, 0 AS step
    UNION ALL
    SELECT n.id, f.step + 1 FROM found f CROSS JOIN LATERAL (
        SELECT x.id FROM (
            (SELECT w.id FROM workflows w WHERE w.id >= @first::uuid AND w.id < f.id ORDER BY w.id DESC LIMIT 1)
            UNION ALL
            (SELECT j.workflow_id FROM jobs j WHERE j.workflow_id >= @first::uuid AND j.workflow_id < f.id ORDER BY j.workflow_id DESC LIMIT 1)
            UNION ALL
            (SELECT e.workflow_id FROM finished_jobs e WHERE e.workflow_id >= @first::uuid AND e.workflow_id < f.id ORDER BY e.workflow_id DESC LIMIT 1)) x
         ORDER BY x.id DESC LIMIT 1) n
     WHERE f.step < @max_ids::int4
)
SELECT found.id FROM found WHERE found.step > 0 ORDER BY found.step;

-- name: FindIDsByEnd :many
-- The ids that end with four bytes, newest first. No index leads to them, so it looks at the newest rows of each table.
-- Flows without a child have a turn of their own, because they often outlive many jobs.
SELECT DISTINCT (x.id)::uuid AS id FROM (
    (SELECT w.id FROM workflows w ORDER BY w.id DESC LIMIT @max_read::int4)
    UNION ALL
    (SELECT j.workflow_id FROM jobs j WHERE j.batch IS NULL AND j.flags & FlagFlow() <> 0 ORDER BY j.workflow_id DESC LIMIT @max_read::int4)
    UNION ALL
    (SELECT j.workflow_id FROM jobs j ORDER BY j.workflow_id DESC LIMIT @max_read::int4)
    UNION ALL
    (SELECT f.workflow_id FROM finished_jobs f WHERE f.outcome = OutcomeFailed() AND f.outcome <> OutcomeSucceeded() ORDER BY f.finished_at DESC LIMIT @max_read::int4)
    UNION ALL
    (SELECT f.workflow_id FROM finished_jobs f ORDER BY f.workflow_id DESC LIMIT @max_read::int4)) x
 WHERE substring(uuid_send(x.id) FROM 13) = @ending::bytea
 ORDER BY 1 DESC LIMIT @max_ids::int4;
