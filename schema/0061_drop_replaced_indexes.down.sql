-- Takes SHARE on edges and job_logs while it reads them.
CREATE INDEX edges_in ON edges (workflow_id, child);
CREATE INDEX job_logs_come ON job_logs (workflow_id, ord);
