-- Unique keys that a failure sets free, and holders that are on their way out. Takes ACCESS EXCLUSIVE on keyed for a
-- moment.

-- Only of runs whose failure or cancel frees their key: until when they hold it otherwise.
ALTER TABLE keyed ADD COLUMN held_until timestamptz;

-- Whether a workflow or lone job has failed or was cancelled. PL/pgSQL, so that only a call locks the history.
CREATE FUNCTION heddle_failed(run uuid) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN EXISTS (SELECT FROM workflows w WHERE w.id = run AND w.state = 2 AND w.outcome & 6 <> 0)
        OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = run AND f.node = 1 AND f.batch IS NULL AND f.outcome & 6 <> 0);
END $$;

-- Whether the holder of a key will do no more work, and loses the key at its end: it is being cancelled, or it is a
-- lone job that its handler has finished. followed: a run waits for it.
CREATE FUNCTION heddle_leaving(holder uuid, expires timestamptz, followed bool) RETURNS bool LANGUAGE plpgsql STABLE AS $$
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
