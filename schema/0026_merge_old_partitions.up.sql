-- Partitions for several days, so that runs which stay open for years do not keep a partition for each day. Takes no
-- lock on a table.

-- The merged partitions of a table, with their first and last days. Engines of earlier releases do not take these
-- names for those of a day, and leave the tables alone.
CREATE FUNCTION heddle_merged(parent text) RETURNS TABLE (child text, first_day date, last_day date) LANGUAGE sql STABLE AS $$
    SELECT c.relname::text, to_date(left(right(c.relname, 20), 8), 'YYYYMMDD'), to_date(right(c.relname, 8), 'YYYYMMDD')
      FROM pg_class c
     WHERE c.relname > (parent || '_from_')::name AND c.relname < (parent || '_from_a')::name AND c.relname ~ '_from_[0-9]{8}_to_[0-9]{8}$'
       AND c.relnamespace = quote_ident(current_schema())::regnamespace AND c.relkind = 'r' AND c.relispartition
$$;

-- The partitions of a table that hold any of the days first..last. A day that retention has detached is among them.
CREATE FUNCTION heddle_partitions(parent text, first date, last date) RETURNS TABLE (child text, first_day date, last_day date, merged bool) LANGUAGE sql STABLE AS $$
    SELECT m.child, m.first_day, m.last_day, true FROM heddle_merged(parent) m WHERE m.first_day <= last AND m.last_day >= first
    UNION ALL
    SELECT c.relname::text, to_date(right(c.relname, 8), 'YYYYMMDD'), to_date(right(c.relname, 8), 'YYYYMMDD'), false
      FROM pg_class c
     WHERE c.relname BETWEEN (parent || to_char(first, '_YYYYMMDD'))::name AND (parent || to_char(last, '_YYYYMMDD'))::name
       AND c.relname ~ ('^' || parent || '_[0-9]{8}$') AND c.relnamespace = quote_ident(current_schema())::regnamespace AND c.relkind = 'r'
$$;

-- Creates a table that can become a partition, with the owner and the readers of its parent.
CREATE FUNCTION heddle_create_like(parent text, child text) RETURNS void LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    owner  text;
    reader text;
BEGIN
    EXECUTE format('CREATE TABLE %I (LIKE %I INCLUDING ALL) WITH (autovacuum_vacuum_insert_scale_factor = 0.05, autovacuum_freeze_min_age = 0)', child, parent);
    SELECT pg_get_userbyid(c.relowner) INTO owner FROM pg_class c WHERE c.oid = quote_ident(parent)::regclass;
    IF owner <> current_user THEN
        EXECUTE format('ALTER TABLE %I OWNER TO %I', child, owner);
    END IF;
    FOR reader IN SELECT heddle_readers(quote_ident(parent)::regclass) LOOP
        EXECUTE format('GRANT SELECT ON %I TO %s', child, reader);
    END LOOP;
END $$;

-- As before, but a day that a merged partition holds needs none of its own.
CREATE OR REPLACE FUNCTION heddle_ensure_partitions(first date, last date) RETURNS int4 LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    made   int4 := 0;
    locked bool := false;
    parent text;
    child  text;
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
            CONTINUE WHEN EXISTS (SELECT FROM heddle_partitions(parent, day, day));
            PERFORM heddle_create_like(parent, child);
            EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%L) TO (%L)', parent, child,
                heddle_day_bound(day), heddle_day_bound(day + 1));
            made := made + 1;
        END LOOP;
        day := day + 1;
    END LOOP;
    RETURN made;
END $$;

-- The part of a merge that holds up no reader and no writer. It keeps other changes of the partitions away until the
-- transaction ends, and that includes autovacuum. It also proves the bounds of the partition that is to grow, so that
-- ATTACH does not have to read it.
CREATE FUNCTION heddle_prepare_merge(parent text, first date, last date) RETURNS void LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    p record;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended('heddle partitions ' || current_schema(), 0));
    EXECUTE format('LOCK TABLE ONLY %I IN SHARE UPDATE EXCLUSIVE MODE', parent);
    FOR p IN SELECT * FROM heddle_partitions(parent, first, last) LOOP
        EXECUTE format('LOCK TABLE %I IN SHARE UPDATE EXCLUSIVE MODE', p.child);
        IF p.merged THEN
            EXECUTE format('ALTER TABLE %I VALIDATE CONSTRAINT heddle_bounds', p.child);
        END IF;
    END LOOP;
END $$;

-- Replaces the partitions of a table that hold any of the days first..last by one. If the earliest is a merged one, it
-- grows, and its rows stay where they are. Call heddle_prepare_merge first, in the same transaction.
--
-- Nobody else can use the table until the commit. A snapshot from before the commit does not see the moved rows
-- afterwards, so a REPEATABLE READ transaction has to lock the table before its first query.
--
-- The rows are deleted and inserted through the parent, so that a logical subscriber with other partitions can follow.
CREATE FUNCTION heddle_merge(parent text, first date, last date) RETURNS void LANGUAGE plpgsql VOLATILE SET enable_seqscan = off SET jit = off AS $$
DECLARE
    p      record;
    grows  text;
    others text[] := '{}';
    other  text;
    target text;
    lo     date := first;
    hi     date := last;
    moved  date := first; -- the first day whose rows move
BEGIN
    FOR p IN SELECT * FROM heddle_partitions(parent, first, last) ORDER BY first_day LOOP
        lo := least(lo, p.first_day);
        hi := greatest(hi, p.last_day);
        IF p.merged AND grows IS NULL AND others = '{}' THEN
            grows := p.child;
            moved := p.last_day + 1;
        ELSE
            others := others || p.child;
        END IF;
    END LOOP;
    target := parent || '_from_' || to_char(lo, 'YYYYMMDD') || '_to_' || to_char(hi, 'YYYYMMDD');
    IF target = grows THEN
        RETURN;
    END IF;
    EXECUTE format('CREATE UNLOGGED TABLE heddle_moving (LIKE %I)', parent);
    IF grows IS NULL THEN
        PERFORM heddle_create_like(parent, target);
    END IF;

    EXECUTE format('LOCK TABLE ONLY %I IN ACCESS EXCLUSIVE MODE', parent);
    FOREACH other IN ARRAY others LOOP
        EXECUTE format('LOCK TABLE %I IN ACCESS EXCLUSIVE MODE', other);
    END LOOP;
    EXECUTE format('WITH d AS (DELETE FROM %I WHERE workflow_id >= %L AND workflow_id < %L RETURNING *) INSERT INTO heddle_moving SELECT * FROM d',
        parent, heddle_day_bound(moved), heddle_day_bound(hi + 1));
    FOREACH other IN ARRAY others LOOP
        -- DETACH refuses a table that is no longer a partition: its rows have not moved.
        EXECUTE format('ALTER TABLE %I DETACH PARTITION %I', parent, other);
        EXECUTE format('DROP TABLE %I', other);
    END LOOP;
    IF grows IS NOT NULL THEN
        EXECUTE format('ALTER TABLE %I DETACH PARTITION %I', parent, grows);
        EXECUTE format('ALTER TABLE %I RENAME TO %I', grows, target);
    END IF;
    EXECUTE format('ALTER TABLE %I ATTACH PARTITION %I FOR VALUES FROM (%L) TO (%L)', parent, target, heddle_day_bound(lo), heddle_day_bound(hi + 1));
    IF grows IS NOT NULL THEN
        EXECUTE format('ALTER TABLE %I DROP CONSTRAINT heddle_bounds', target);
    END IF;
    EXECUTE format('ALTER TABLE %I ADD CONSTRAINT heddle_bounds CHECK (workflow_id >= %L AND workflow_id < %L) NOT VALID',
        target, heddle_day_bound(lo), heddle_day_bound(hi + 1));
    EXECUTE format('INSERT INTO %I SELECT * FROM heddle_moving', parent);
    DROP TABLE heddle_moving;
END $$;
