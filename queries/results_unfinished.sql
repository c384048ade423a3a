-- name: CountUnfinishedJobs :many
-- The unfinished jobs in a range of numbers, by batch, without the reader. sources counts the producers and the jobs of the routes.
SELECT COALESCE(j.batch, 0)::int4 AS batch, count(*) AS jobs,
       count(*) FILTER (WHERE j.route = ANY(@routes::int4[]) OR j.flags & FlagProducer() <> 0) AS sources
  FROM jobs j
 WHERE j.workflow_id = @workflow_id AND j.node > @after::int4 AND j.node <= @hi::int4 AND j.node <> @reader::int4
   AND COALESCE(j.flags, 0) & FlagReplaced() = 0
 GROUP BY 1;
