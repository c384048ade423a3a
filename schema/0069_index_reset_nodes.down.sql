-- Takes ACCESS EXCLUSIVE on batches, finished_jobs and append_keys, for a moment.
DROP INDEX batches_reset, finished_reset, append_keys_replaced;
