-- Takes ACCESS EXCLUSIVE on attempts.
DROP FUNCTION heddle_is_declined;
ALTER TABLE attempts DROP COLUMN error_codes;
