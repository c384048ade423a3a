-- Takes ACCESS EXCLUSIVE on submissions, audit and audit_trail.
ALTER TABLE submissions DROP COLUMN written_by;
DROP TRIGGER keep_audit ON audit;
DROP FUNCTION heddle_keep_audit;
DROP TABLE audit_trail;
