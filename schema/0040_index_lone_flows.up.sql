-- Lists the flows that have no row in workflows, because they have not started a child. Other jobs have no entries.
-- Takes SHARE on jobs and on finished_jobs while each is read once: reads go on, and submissions and ends wait.
-- With a long history, first create the second index CONCURRENTLY on each partition; this migration then adopts those.

CREATE INDEX jobs_lone_flows ON jobs (workflow_id) WHERE batch IS NULL AND flags & 4096 <> 0;
CREATE INDEX finished_lone_flows ON finished_jobs (outcome, workflow_id) WHERE batch IS NULL AND flags & 4096 <> 0;
