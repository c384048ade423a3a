-- Last results that stay right through dismissals, retries and backfills, and failures that flows have never read.
-- Takes ACCESS EXCLUSIVE on schedule_fires for a moment.

-- When a retry has last let the run go on.
ALTER TABLE schedule_fires ADD COLUMN revived_at timestamptz;

-- The run of a schedule that has succeeded, and in which such a job was the last to end with a result. The flag 128 marks a
-- result in the table payloads. It sorts all started times that retention has left of the schedule, and reads their runs until it
-- has compared the 100 such runs that were started or retried last.
CREATE OR REPLACE FUNCTION heddle_last_success(of_schedule int8, of_kind text, of_name text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    kind_routes int4[] := ARRAY(SELECT r.id FROM routes r WHERE r.kind = of_kind COLLATE "C");
    compared    int4 := 0;
    started     uuid;
    job         record;
    is_later    bool;
    last_run    uuid;
    last_end    timestamptz;
    last_age    int4;
BEGIN
    FOR started IN SELECT f.run FROM schedule_fires f WHERE f.schedule = of_schedule AND f.fate = 1
                    ORDER BY greatest(f.decided_at, f.revived_at) DESC, f.fire_at DESC, f.times DESC LOOP
        CONTINUE WHEN EXISTS (SELECT FROM workflows w WHERE w.id = started AND (w.state <> 2 OR w.outcome <> 1));
        SELECT j.finished_at, age(j.xmin) AS age, octet_length(j.result) > 0 OR j.flags & 128 <> 0 AS has_result INTO job
          FROM finished_jobs j WHERE j.workflow_id = started AND j.route = ANY(kind_routes) AND j.outcome = 1 AND of_name IN ('', j.name)
         ORDER BY j.node LIMIT 1;
        CONTINUE WHEN job.has_result IS NOT TRUE;
        -- An end in the future comes from a clock that was wrong. The order of the transactions decides then.
        is_later := CASE WHEN greatest(job.finished_at, last_end) > clock_timestamp() THEN job.age < last_age ELSE job.finished_at > last_end END;
        IF last_run IS NULL OR is_later THEN
            last_run := started;
            last_end := job.finished_at;
            last_age := job.age;
        END IF;
        compared := compared + 1;
        EXIT WHEN compared = 100;
    END LOOP;
    RETURN last_run;
END $$;

-- Flows that have succeeded without reading a call that had failed. New rows remove those that are older than a day.
CREATE TABLE unread_failures (
    at    timestamptz NOT NULL DEFAULT now(),
    run   uuid NOT NULL,
    node  int4 NOT NULL,
    route int4 NOT NULL,
    PRIMARY KEY (at, run, node)
);
