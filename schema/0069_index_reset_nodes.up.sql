-- Indexes the nodes that a repair has reset or replaced, so that the search for them does not read the rest of their run.
-- Takes SHARE UPDATE EXCLUSIVE on batches, finished_jobs and append_keys while it reads them, which blocks no reader or writer.
CREATE INDEX batches_reset ON batches (workflow_id, node) WHERE life > 0;
CREATE INDEX finished_reset ON finished_jobs (workflow_id, node) WHERE life > 0;
CREATE INDEX append_keys_replaced ON append_keys (workflow_id, first_node) WHERE replaced;
