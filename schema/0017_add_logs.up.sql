-- What running jobs tell: how far they are, and what they log. Takes no lock on another
-- table.

-- Numbers the rows of job_logs as they come, so that a reader can continue.
CREATE SEQUENCE job_logs_ord;

-- Lines of a job, or of several jobs of one batch that have logged at the same time: the
-- number of the last one is last_node. What they are is in body, the JobNews of a TellRequest.
-- lease, first and last are those of the first job: of its attempt, and of its lines, which
-- each attempt counts from 1.
CREATE TABLE job_logs (
    workflow_id uuid NOT NULL,
    ord         int8 NOT NULL DEFAULT nextval('job_logs_ord'),
    lease       int8 NOT NULL,
    first       int8 NOT NULL,
    last        int8 NOT NULL,
    node        int4 NOT NULL,
    last_node   int4 NOT NULL,
    batch       int4 NOT NULL,
    body        bytea NOT NULL,
    PRIMARY KEY (workflow_id, node, lease, first)
) PARTITION BY RANGE (workflow_id);
ALTER SEQUENCE job_logs_ord OWNED BY job_logs.ord;
CREATE INDEX job_logs_come ON job_logs (workflow_id, ord);

-- How far jobs are: of running ones, as it was a while ago.
CREATE TABLE job_progress (
    workflow_id uuid NOT NULL,
    told_at     timestamptz NOT NULL,
    done        int8 NOT NULL,
    total       int8 NOT NULL,
    node        int4 NOT NULL,
    batch       int4 NOT NULL,
    note        text NOT NULL,
    PRIMARY KEY (workflow_id, node)
) PARTITION BY RANGE (workflow_id);

-- Hashes of tokens that may read the progress of one workflow.
CREATE TABLE read_tokens (
    hash        bytea PRIMARY KEY,
    workflow_id uuid NOT NULL,
    expires_at  timestamptz
);
CREATE INDEX read_tokens_of ON read_tokens (workflow_id);

-- Lines are compressed with lz4 where the server knows it.
DO $$
BEGIN
    IF (SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression') THEN
        ALTER TABLE job_logs ALTER body SET COMPRESSION lz4;
    END IF;
END $$;

-- As before, with two more tables. A day that exists already gets them when one of its jobs
-- logs something: to create them here would take 13 locks for each day of the history.
CREATE OR REPLACE FUNCTION heddle_ensure_partitions(first date, last date) RETURNS int4 LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    made   int4 := 0;
    locked bool := false;
    parent text;
    child  text;
    owner  text;
    day    date := first;
BEGIN
    WHILE day <= last LOOP
        FOREACH parent IN ARRAY ARRAY['finished_jobs', 'payloads', 'attempts', 'edges', 'job_logs', 'job_progress'] LOOP
            child := parent || '_' || to_char(day, 'YYYYMMDD');
            CONTINUE WHEN to_regclass(quote_ident(child)) IS NOT NULL;
            IF NOT locked THEN
                PERFORM pg_advisory_xact_lock(hashtextextended('heddle partitions ' || current_schema(), 0));
                locked := true;
            END IF;
            CONTINUE WHEN EXISTS (SELECT FROM pg_class c WHERE c.relname = child AND c.relnamespace = quote_ident(current_schema())::regnamespace);
            EXECUTE format('CREATE TABLE %I (LIKE %I INCLUDING ALL) WITH (autovacuum_vacuum_insert_scale_factor = 0.05, autovacuum_freeze_min_age = 0)', child, parent);
            SELECT pg_get_userbyid(c.relowner) INTO owner FROM pg_class c WHERE c.oid = quote_ident(parent)::regclass;
            IF owner <> current_user THEN
                EXECUTE format('ALTER TABLE %I OWNER TO %I', child, owner);
            END IF;
            EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%L) TO (%L)', parent, child,
                heddle_day_bound(day), heddle_day_bound(day + 1));
            made := made + 1;
        END LOOP;
        day := day + 1;
    END LOOP;
    RETURN made;
END $$;
