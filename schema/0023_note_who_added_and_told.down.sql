-- Takes ACCESS EXCLUSIVE on append_keys and job_progress for a moment.
ALTER TABLE job_progress DROP COLUMN attempt, DROP COLUMN lease;
ALTER TABLE append_keys DROP COLUMN by_node, DROP COLUMN replaced;
