-- Whoever may read a table may read its partitions: pg_dump reads each of them by its own name. Takes no lock that
-- engines wait for.

-- The roles that were granted the right to read a table, as GRANT names them. If the table has policies for its rows, there
-- are none: policies do not apply to somebody who reads a partition.
CREATE FUNCTION heddle_readers(of_table regclass) RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
      FROM pg_class c, aclexplode(c.relacl) a
     WHERE c.oid = of_table AND NOT c.relrowsecurity AND a.privilege_type = 'SELECT' AND a.grantee <> c.relowner
$$;

-- As before, with the readers.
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

-- The partitions that exist.
DO $$
DECLARE
    child  regclass;
    reader text;
BEGIN
    FOR child, reader IN
        SELECT i.inhrelid, r.name FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid, heddle_readers(i.inhparent) AS r (name)
         WHERE i.inhparent = ANY ('{finished_jobs, payloads, attempts, edges, job_logs, job_progress}'::text[]::regclass[])
           AND pg_has_role(c.relowner, 'USAGE') AND r.name NOT IN (SELECT heddle_readers(i.inhrelid))
    LOOP
        EXECUTE format('GRANT SELECT ON %s TO %s', child, reader);
    END LOOP;
END $$;
