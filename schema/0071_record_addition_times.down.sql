-- Takes ACCESS EXCLUSIVE on append_keys, for a moment.
DROP INDEX append_keys_by_node;
ALTER TABLE append_keys DROP COLUMN added_at;
