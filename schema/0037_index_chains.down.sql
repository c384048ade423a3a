-- Takes ACCESS EXCLUSIVE on flows for a moment.
CREATE OR REPLACE FUNCTION heddle_last_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    later uuid;
BEGIN
    LOOP
        SELECT f.continued_by INTO later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
        EXIT WHEN later IS NULL;
        run := later;
    END LOOP;
    RETURN run;
END $$;
DROP FUNCTION heddle_first_run;
DROP INDEX flows_chains;
