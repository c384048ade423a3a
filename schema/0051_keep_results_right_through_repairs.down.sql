-- Takes ACCESS EXCLUSIVE on schedule_fires and unread_failures for a moment.
CREATE OR REPLACE FUNCTION heddle_last_success(of_schedule int8, of_kind text, of_name text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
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
ALTER TABLE schedule_fires DROP COLUMN revived_at;
DROP TABLE unread_failures;
