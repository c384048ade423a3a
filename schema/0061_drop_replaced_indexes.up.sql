-- Drops the indexes whose successors the previous migration has built.
-- Takes ACCESS EXCLUSIVE on edges and job_logs for a moment, and does not read them.
LOCK TABLE edges;
LOCK TABLE job_logs;
DROP INDEX edges_in, job_logs_come;
