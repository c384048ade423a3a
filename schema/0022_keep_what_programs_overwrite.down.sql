-- Takes ACCESS EXCLUSIVE on limits and schedule_fires for a moment.
ALTER TABLE limits DROP COLUMN overwritten;
DROP INDEX schedule_fires_late;
DROP TABLE timely_runs;
DELETE FROM schedule_fires WHERE schedule IN (SELECT id FROM removed_schedules);
DROP TABLE removed_schedules;
