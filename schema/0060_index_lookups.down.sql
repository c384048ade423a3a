-- Takes ACCESS EXCLUSIVE on batches, edges and job_logs for a moment.
DROP INDEX IF EXISTS batches_names, edges_by_child, job_logs_in_order;
