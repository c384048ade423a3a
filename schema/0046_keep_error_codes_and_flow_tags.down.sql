-- Takes ACCESS EXCLUSIVE on finished_jobs, flows and messages for a moment. The jobs of flows keep their tags.
ALTER TABLE finished_jobs DROP COLUMN error_codes;
ALTER TABLE flows DROP COLUMN tags;
ALTER TABLE messages DROP COLUMN stays_open, DROP COLUMN error_codes;
