-- Adds an index on the names of batches, and the successors of edges_in and job_logs_come.
-- Takes SHARE UPDATE EXCLUSIVE on batches, edges and job_logs while it reads them, which blocks no reader or writer.
CREATE INDEX batches_names ON batches (workflow_id, parent, name) WHERE name IS NOT NULL;
-- These predicates are always true. They keep the planner from using the indexes for a lookup by primary key, which it
-- would consider just as cheap for a run that its statistics do not know.
CREATE INDEX edges_by_child ON edges (workflow_id, child, parent) WHERE child IS NOT NULL;
CREATE INDEX job_logs_in_order ON job_logs (workflow_id, ord) WHERE ord IS NOT NULL;
