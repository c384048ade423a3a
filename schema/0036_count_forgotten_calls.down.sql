-- Takes ACCESS EXCLUSIVE on flows for a moment.
DROP FUNCTION heddle_call_name(bytea);
ALTER TABLE flows DROP COLUMN counted_eras, DROP COLUMN forgotten;
