-- The results that the runs of a schedule go on from.

-- name: AskForLastResult :many
-- Returns the schedule of a run, and notes that it needs such results.
WITH own AS (
    SELECT f.schedule FROM schedule_fires f WHERE f.run = @run::uuid AND f.fate = FateStarted() LIMIT 1
), noted AS (
    INSERT INTO last_results (schedule, kind, name) SELECT own.schedule, @kind::text, @name::text FROM own ON CONFLICT DO NOTHING
)
SELECT own.schedule FROM own;

-- name: LastResults :many
-- The first two jobs that fit.
SELECT j.workflow_id, j.node, coalesce(p.body, j.result)::bytea AS result
  FROM (SELECT heddle_last_success(@schedule::int8, @kind::text, @name::text) AS id OFFSET 0) s
 CROSS JOIN LATERAL (SELECT f.workflow_id, f.node, f.flags, f.result FROM finished_jobs f
                      WHERE f.workflow_id = s.id AND f.outcome = OutcomeSucceeded() AND @name::text IN ('', f.name)
                        AND f.route = ANY(ARRAY(SELECT r.id FROM routes r WHERE r.kind = @kind::text))
                      ORDER BY f.node LIMIT 2) j
  LEFT JOIN LATERAL (SELECT i.body FROM payloads i WHERE j.flags & FlagResultInPayloads() <> 0 AND i.workflow_id = j.workflow_id AND i.node = j.node AND i.slot = 1 LIMIT 1) p ON true
 ORDER BY j.node;

-- name: CountOvertakenRuns :one
-- Those of some runs whose schedule has a last result from another run, which was started or retried after them.
SELECT count(*) FROM schedule_fires own
 WHERE own.run = ANY(@ids::uuid[]) AND own.fate = FateStarted() AND EXISTS (
       SELECT FROM (SELECT heddle_last_success(l.schedule, l.kind, l.name) AS run FROM last_results l WHERE l.schedule = own.schedule OFFSET 0) s
         JOIN schedule_fires later ON later.run = s.run AND later.fate = FateStarted()
        WHERE later.run <> own.run AND (greatest(later.decided_at, later.revived_at), later.fire_at) > (own.decided_at, own.fire_at));
