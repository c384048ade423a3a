-- Records when nodes were added to a run. Takes ACCESS EXCLUSIVE on append_keys for a moment, and then SHARE UPDATE EXCLUSIVE
-- while it reads that table, which blocks no reader or writer.

-- The default is set separately, so that the existing rows have no time instead of the time of this migration.
ALTER TABLE append_keys ADD COLUMN added_at timestamptz;
ALTER TABLE append_keys ALTER COLUMN added_at SET DEFAULT now();

-- All rows meet the condition. It keeps the planner from choosing this index for the queries that search by key or by job.
CREATE INDEX append_keys_by_node ON append_keys (workflow_id, first_node) WHERE first_node >= 0;
