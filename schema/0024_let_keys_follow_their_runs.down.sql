-- Takes ACCESS EXCLUSIVE on keyed for a moment.
DROP FUNCTION heddle_leaving(uuid, timestamptz, bool);
DROP FUNCTION heddle_failed(uuid);
ALTER TABLE keyed DROP COLUMN held_until;
