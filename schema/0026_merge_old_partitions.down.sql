-- Takes no lock on a table. Merged partitions stay, with their rows. Earlier releases read and write them, but their
-- retention removes nothing from them.

CREATE OR REPLACE FUNCTION heddle_ensure_partitions(first date, last date) RETURNS int4 LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    made   int4 := 0;
    locked bool := false;
    parent text;
    child  text;
    owner  text;
    reader text;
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
            FOR reader IN SELECT heddle_readers(quote_ident(parent)::regclass) LOOP
                EXECUTE format('GRANT SELECT ON %I TO %s', child, reader);
            END LOOP;
            EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%L) TO (%L)', parent, child,
                heddle_day_bound(day), heddle_day_bound(day + 1));
            made := made + 1;
        END LOOP;
        day := day + 1;
    END LOOP;
    RETURN made;
END $$;

DROP FUNCTION heddle_merge(text, date, date);
DROP FUNCTION heddle_prepare_merge(text, date, date);
DROP FUNCTION heddle_create_like(text, text);
DROP FUNCTION heddle_partitions(text, date, date);
DROP FUNCTION heddle_merged(text);
