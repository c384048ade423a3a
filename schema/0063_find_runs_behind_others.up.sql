-- Marks the runs that were cancelled while they waited for a unique key, and indexes the finished waits for other runs.
-- Takes ACCESS EXCLUSIVE on keyed for a moment, and SHARE UPDATE EXCLUSIVE on run_waits while it reads it.

-- True if the row's run has never held the key. Otherwise NULL.
ALTER TABLE keyed ADD COLUMN never_held bool;

-- The run that holds a key, or else the newest one that had it. Without a key, the run that does the work of the submission id.
CREATE OR REPLACE FUNCTION heddle_named_run(id uuid, of_key text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF of_key = '' THEN
        RETURN coalesce((SELECT d.run FROM keyed d WHERE d.workflow_id = id), id);
    END IF;
    RETURN heddle_last_run(coalesce((SELECT k.workflow_id FROM unique_keys k WHERE k.key = of_key),
                                    (SELECT d.run FROM keyed d WHERE d.key = of_key AND d.never_held IS NOT TRUE ORDER BY d.workflow_id DESC LIMIT 1)));
END $$;

CREATE INDEX run_waits_finished ON run_waits (target) WHERE NOT open;
