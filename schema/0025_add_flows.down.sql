-- Removes flows. Takes ACCESS EXCLUSIVE on jobs for a moment.
DO $$
BEGIN
    IF EXISTS (SELECT FROM jobs WHERE flags & 4096 <> 0) THEN
        RAISE EXCEPTION 'some flows have not ended, and an earlier release cannot run them; cancel them, or wait until they end';
    END IF;
END $$;

DROP FUNCTION heddle_last_run;
DROP TABLE calls, flows, messages;
ALTER TABLE jobs DROP COLUMN writes, DROP COLUMN members, DROP COLUMN listens;

CREATE OR REPLACE FUNCTION heddle_leaving(holder uuid, expires timestamptz, followed bool) RETURNS bool LANGUAGE plpgsql STABLE AS $$
DECLARE
    loses bool := followed OR expires IS NULL OR expires <= now();
BEGIN
    IF EXISTS (SELECT FROM workflows w WHERE w.id = holder AND w.state <> 2 AND w.flags & 32 <> 0)
       OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = holder AND j.node = 1 AND j.batch IS NULL AND j.flags & 32 <> 0) THEN
        RETURN loses OR EXISTS (SELECT FROM keyed d WHERE d.workflow_id = holder AND d.held_until IS NOT NULL);
    END IF;
    RETURN loses AND EXISTS (SELECT FROM done_jobs d JOIN jobs j ON j.workflow_id = holder AND j.node = 1 AND j.batch IS NULL
                              WHERE d.workflow_id = holder AND d.node = 1 AND d.life = coalesce(j.life, 0));
END $$;
