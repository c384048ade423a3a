-- Takes ACCESS EXCLUSIVE on submissions.

ALTER FUNCTION heddle_submit(jsonb) RESET standard_conforming_strings;

CREATE OR REPLACE FUNCTION heddle_wake_leader() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
    IF current_query() ~* 'insert\s+into|set\s+constraints' THEN
        PERFORM pg_notify('heddle_submissions', '');
    ELSIF pg_try_advisory_xact_lock(TG_RELID::int4, (extract(epoch FROM clock_timestamp())::int8 % 2147483648)::int4) THEN
        PERFORM pg_notify('heddle_submissions', '');
    END IF;
    RETURN NULL;
END $$;

DROP TRIGGER heddle_insert_begins ON submissions;
DROP TRIGGER heddle_insert_ends ON submissions;
DROP FUNCTION heddle_note_insert();
