-- Headers of messages, read tokens for published states, and the results that schedules go on from.
-- Takes ACCESS EXCLUSIVE on read_tokens and messages for a moment.

-- The path of the flow whose published state the token may read. NULL: none.
ALTER TABLE read_tokens ADD COLUMN published_path text;

-- The results that jobs of a schedule have asked for. The empty name stands for any. Retention keeps the runs that have them.
CREATE TABLE last_results (
    schedule int8 NOT NULL,
    kind     text COLLATE "C" NOT NULL,
    name     text COLLATE "C" NOT NULL,
    PRIMARY KEY (schedule, kind, name)
);

-- The newest run of a schedule that has succeeded, and in which such a job has.
CREATE FUNCTION heddle_last_success(of_schedule int8, of_kind text, of_name text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    kind_routes int4[] := ARRAY(SELECT r.id FROM routes r WHERE r.kind = of_kind COLLATE "C");
    started uuid;
BEGIN
    FOR started IN SELECT f.run FROM schedule_fires f WHERE f.schedule = of_schedule AND f.fate = 1 ORDER BY f.fire_at DESC, f.times DESC LOOP
        CONTINUE WHEN EXISTS (SELECT FROM workflows w WHERE w.id = started AND (w.state <> 2 OR w.outcome <> 1));
        IF EXISTS (SELECT FROM finished_jobs j
                    WHERE j.workflow_id = started AND j.route = ANY(kind_routes) AND j.outcome = 1 AND of_name IN ('', j.name)) THEN
            RETURN started;
        END IF;
    END LOOP;
    RETURN NULL;
END $$;

CREATE FUNCTION heddle_runs_with_last_results() RETURNS SETOF uuid LANGUAGE plpgsql STABLE ROWS 10 AS $$
BEGIN
    RETURN QUERY SELECT s.run FROM (SELECT heddle_last_success(l.schedule, l.kind, l.name) AS run FROM last_results l OFFSET 0) s WHERE s.run IS NOT NULL;
END $$;

-- A JSON object of texts. NULL: the message has none.
ALTER TABLE messages ADD COLUMN headers bytea;
