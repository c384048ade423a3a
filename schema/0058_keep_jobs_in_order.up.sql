-- Stores what keeps jobs in order after a failure, a cancel or a repair.
-- Takes ACCESS EXCLUSIVE on jobs, finished_jobs and batches for a moment, and reads none of them.

-- engine/tables/flags.go defines the bits. The column is NULL in almost every row.
ALTER TABLE jobs ADD COLUMN order_flags int2;
ALTER TABLE finished_jobs ADD COLUMN order_flags int2;
ALTER TABLE batches ADD COLUMN order_flags int2;

-- The nodes that wait for work upstream. The engine examines a node again when its blocker makes progress.
CREATE TABLE waiters (
    workflow_id uuid NOT NULL,
    node        int4 NOT NULL,
    blocker     int4 NOT NULL,
    PRIMARY KEY (workflow_id, node),
    CONSTRAINT waiters_by_blocker UNIQUE (blocker, workflow_id, node)
);
