-- Takes ACCESS EXCLUSIVE on batches and finished_jobs, for a moment.
DROP INDEX batches_reset, finished_reset;
