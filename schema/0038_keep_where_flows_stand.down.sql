-- Takes ACCESS EXCLUSIVE on jobs for a moment.
DROP VIEW standings;
DROP INDEX jobs_standing;
DROP FUNCTION heddle_stand_group;
ALTER TABLE jobs DROP COLUMN stand_since, DROP COLUMN stand_turn, DROP COLUMN stand_writes, DROP COLUMN stand_for, DROP COLUMN stand_undoing, DROP COLUMN stand_call;
