-- Lets a repair find the runs that had waited for the repaired work.
-- Takes SHARE UPDATE EXCLUSIVE on run_waits while it reads it, which blocks no reader or writer.
CREATE INDEX run_waits_finished ON run_waits (target) WHERE NOT open;
