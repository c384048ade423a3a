-- Finds the runs of a chain from any of them, at a cost that does not grow with the chain.
-- Takes SHARE on flows while the table is read once: reads go on, and rounds that write to it wait.

-- The first run of a chain has no entry: its id is the origin of the others.
CREATE INDEX flows_chains ON flows (origin, workflow_id) WHERE origin IS NOT NULL;

-- The first run of the chain that a run is in, or else that run. Retention may have removed it.
CREATE FUNCTION heddle_first_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((SELECT f.origin FROM flows f WHERE f.workflow_id = run AND f.node = 1), run);
END $$;

-- As before, but the walk begins at the run with the highest id. That is the last one, unless several began in
-- one millisecond or the clock was set back.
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
