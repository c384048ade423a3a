-- Takes ACCESS EXCLUSIVE on jobs and on finished_jobs for a moment.
DROP INDEX jobs_lone_flows;
DROP INDEX finished_lone_flows;
