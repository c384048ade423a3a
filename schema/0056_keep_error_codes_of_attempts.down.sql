-- Takes ACCESS EXCLUSIVE on attempts.
DROP FUNCTION heddle_has_code;
ALTER TABLE attempts DROP COLUMN error_codes;
