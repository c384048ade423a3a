-- Stores the flows that a bulk retry from a call could not restart.
-- Takes ACCESS EXCLUSIVE on operations for a moment, and does not read it.
ALTER TABLE operations ADD COLUMN skipped text[];
