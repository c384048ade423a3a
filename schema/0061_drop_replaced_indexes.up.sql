-- Drops the indexes whose successors the previous migration has built.
-- Takes ACCESS EXCLUSIVE on edges and job_logs for a moment, and does not read them.
DROP INDEX edges_in, job_logs_come;
