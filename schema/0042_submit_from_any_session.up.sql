-- Submitting no longer depends on the caller's protocol or settings. Takes SHARE ROW EXCLUSIVE on submissions.

-- A row's trigger that is not deferred fires between these two. So heddle_wake_leader can tell that it runs within the
-- INSERT, and not at the commit. The text of the query cannot tell: in the simple protocol, it is the same at the commit.
CREATE FUNCTION heddle_note_insert() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
    PERFORM set_config('heddle.inserting', (TG_WHEN = 'BEFORE')::text, true);
    RETURN NULL;
END $$;

CREATE TRIGGER heddle_insert_begins BEFORE INSERT ON submissions FOR EACH STATEMENT EXECUTE FUNCTION heddle_note_insert();
CREATE TRIGGER heddle_insert_ends AFTER INSERT ON submissions FOR EACH STATEMENT EXECUTE FUNCTION heddle_note_insert();

-- Of the transactions that commit together, only the one that gets the lock notifies. A caller who makes constraints
-- immediate is not committing yet, and must not hold the lock. If that comes after the INSERT, only the query shows it.
CREATE OR REPLACE FUNCTION heddle_wake_leader() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
    IF current_setting('heddle.inserting', true) = 'true' OR current_query() ~* 'set[[:space:]]+constraints[^;]+immediate' THEN
        PERFORM pg_notify('heddle_submissions', '');
    ELSIF pg_try_advisory_xact_lock(TG_RELID::int4, (extract(epoch FROM clock_timestamp())::int8 % 2147483648)::int4) THEN
        PERFORM pg_notify('heddle_submissions', '');
    END IF;
    RETURN NULL;
END $$;

-- This function and those that it calls have backslashes in their patterns.
ALTER FUNCTION heddle_submit(jsonb) SET standard_conforming_strings = on;
