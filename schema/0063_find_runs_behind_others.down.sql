-- Takes ACCESS EXCLUSIVE on keyed and run_waits for a moment, and does not read them.
DROP INDEX run_waits_finished;

CREATE OR REPLACE FUNCTION heddle_named_run(id uuid, of_key text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF of_key = '' THEN
        RETURN coalesce((SELECT d.run FROM keyed d WHERE d.workflow_id = id), id);
    END IF;
    RETURN heddle_last_run(coalesce((SELECT k.workflow_id FROM unique_keys k WHERE k.key = of_key),
                                    (SELECT d.run FROM keyed d WHERE d.key = of_key ORDER BY d.workflow_id DESC LIMIT 1)));
END $$;

ALTER TABLE keyed DROP COLUMN never_held;
