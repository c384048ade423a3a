-- Takes no lock on a table.
CREATE OR REPLACE FUNCTION heddle_first_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((SELECT f.origin FROM flows f WHERE f.workflow_id = run AND f.node = 1), run);
END $$;
CREATE OR REPLACE FUNCTION heddle_last_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    first uuid;
    later uuid;
BEGIN
    SELECT f.origin, f.continued_by INTO first, later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
    IF FOUND AND later IS NULL THEN
        RETURN run;
    END IF;
    first := coalesce(first, run);
    later := coalesce((SELECT f.workflow_id FROM flows f WHERE f.origin = first ORDER BY f.workflow_id DESC LIMIT 1), later);
    WHILE later IS NOT NULL LOOP
        run := later;
        SELECT f.continued_by INTO later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
    END LOOP;
    RETURN run;
END $$;
DROP FUNCTION heddle_chain_of_dropped_run, heddle_chain_code, heddle_hash32;
