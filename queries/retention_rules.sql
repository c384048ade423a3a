-- What retention needs if it has rules by outcome and by queue.

-- name: EndedGraphsWithRoutes :many
-- The graphs in a span of ids that have ended before the cutoff, with the routes of their jobs. Waits have negative routes.
SELECT w.id, w.outcome, w.finished_at,
       ARRAY(SELECT DISTINCT f.route FROM finished_jobs f WHERE f.workflow_id = w.id AND f.route > 0)::int4[] AS routes
  FROM (SELECT i.id, i.outcome, i.finished_at, sum(i.next_node) OVER (ORDER BY i.id) - i.next_node AS nodes_before
          FROM workflows i WHERE i.id > @after::uuid AND i.id < @last::uuid AND i.state = StateEnded() AND i.finished_at < @cutoff
         ORDER BY i.id LIMIT @max_rows) w
 WHERE w.nodes_before < @max_nodes::int8 ORDER BY w.id;

-- name: EndedLoneJobsWithRoutes :many
SELECT f.workflow_id AS id, f.outcome, f.finished_at, (ARRAY[f.route])::int4[] AS routes
  FROM finished_jobs f WHERE f.workflow_id > @after::uuid AND f.workflow_id < @last::uuid AND f.batch IS NULL AND f.finished_at < @cutoff
 ORDER BY f.workflow_id LIMIT @max_rows;

-- name: LastOfSeveralRuns :many
-- Those of some runs that are the last of their chain or of their unique key, while an earlier one is still there.
SELECT x.workflow_id FROM flows x
 WHERE x.workflow_id = ANY(@ids::uuid[]) AND x.node = 1 AND x.origin IS NOT NULL AND x.continued_by IS NULL
   AND (EXISTS (SELECT FROM flows e WHERE e.workflow_id = x.origin AND e.node = 1 OFFSET 0)
        OR EXISTS (SELECT FROM flows e WHERE e.origin = x.origin AND e.workflow_id <> x.workflow_id OFFSET 0))
UNION
SELECT d.workflow_id FROM keyed d
 WHERE d.workflow_id = ANY(@ids::uuid[]) AND d.run = d.workflow_id
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = d.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
   AND NOT EXISTS (SELECT FROM keyed e WHERE e.key = d.key AND e.workflow_id > d.workflow_id AND e.run = e.workflow_id AND e.never_held IS NOT TRUE OFFSET 0)
   AND EXISTS (SELECT FROM keyed e WHERE e.key = d.key AND e.workflow_id < d.workflow_id AND e.run = e.workflow_id OFFSET 0);

-- name: TakeEndedWorkflowsAmong :many
-- Like TakeEndedWorkflows. One that was retried meanwhile has not ended before the cutoff.
SELECT w.id FROM workflows w WHERE w.id = ANY(@ids::uuid[]) AND w.state = StateEnded() AND w.finished_at < @cutoff
   AND w.id NOT IN (SELECT heddle_runs_with_last_results())
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = w.id AND x.mark_open)
   AND NOT (EXISTS (SELECT FROM run_waits a WHERE a.open) AND heddle_is_awaited(w.id))
 ORDER BY w.id FOR UPDATE SKIP LOCKED;

-- name: TakeEndedLoneJobsAmong :many
SELECT f.workflow_id FROM finished_jobs f
 WHERE f.workflow_id = ANY(@ids::uuid[]) AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.batch IS NULL AND f.finished_at < @cutoff
   AND f.workflow_id NOT IN (SELECT heddle_runs_with_last_results())
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = f.workflow_id AND x.mark_open)
   AND NOT (EXISTS (SELECT FROM run_waits a WHERE a.open) AND heddle_is_awaited(f.workflow_id))
 ORDER BY f.workflow_id FOR UPDATE SKIP LOCKED;
