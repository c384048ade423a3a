-- Indexes the nodes that a repair has reset, so that the search for out-of-date results does not read the rest of their run.
-- Takes SHARE UPDATE EXCLUSIVE on batches and finished_jobs while it reads them, which blocks no reader or writer.
CREATE INDEX batches_reset ON batches (workflow_id, node) WHERE life > 0;
CREATE INDEX finished_reset ON finished_jobs (workflow_id, node) WHERE life > 0;
