-- The codes of errors, messages that stay open, and the tags that flows set. Takes ACCESS EXCLUSIVE on finished_jobs,
-- flows and messages for a moment, and reads none of them.

-- error_codes: the codes of the error, one on each line; NULL: it has none.
ALTER TABLE finished_jobs ADD COLUMN error_codes text;

-- tags: a heddle.v1.FlowTags. The options of the flow's job have the same values.
ALTER TABLE flows ADD COLUMN tags bytea;

-- stays_open: the flow may still reply after it has received other messages. error_codes: those of its rejection.
ALTER TABLE messages ADD COLUMN stays_open bool NOT NULL DEFAULT false, ADD COLUMN error_codes text;
