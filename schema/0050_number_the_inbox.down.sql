-- Takes ACCESS EXCLUSIVE on submissions for a moment.
ALTER TABLE submissions DROP COLUMN number;
