-- Numbers the rows of the inbox, so that a read can begin behind those that have been imported.
-- Takes ACCESS EXCLUSIVE on submissions for a moment. The rows that are there get the number 0, without being written again.
ALTER TABLE submissions ADD COLUMN number int8 NOT NULL DEFAULT 0;
ALTER TABLE submissions ALTER number DROP DEFAULT;
ALTER TABLE submissions ALTER number ADD GENERATED ALWAYS AS IDENTITY;
CREATE INDEX submissions_by_number ON submissions (number, workflow_id) WHERE part = 0;
