-- Takes ACCESS EXCLUSIVE on run_waits for a moment, and does not read it.
DROP INDEX run_waits_finished;
