-- Users' transactions that submit no longer commit one after the other. Takes SHARE ROW EXCLUSIVE on submissions.

-- Postgres lets only one transaction that notifies commit at a time. So of those that commit together, only the first
-- notifies. The leader looks again for a while, and finds the others. This is decided at the commit: a transaction that
-- stays open or rolls back has silenced nobody. The lock is for one second of the clock, since a commit may have slow
-- triggers to run. A caller who makes constraints immediate is not committing yet, and must not hold the lock.
CREATE FUNCTION heddle_wake_leader() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
    IF current_query() ~* 'insert\s+into|set\s+constraints' THEN
        PERFORM pg_notify('heddle_submissions', '');
    ELSIF pg_try_advisory_xact_lock(TG_RELID::int4, (extract(epoch FROM clock_timestamp())::int8 % 2147483648)::int4) THEN
        PERFORM pg_notify('heddle_submissions', '');
    END IF;
    RETURN NULL;
END $$;

CREATE CONSTRAINT TRIGGER heddle_wake_leader AFTER INSERT ON submissions DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.part = 0) EXECUTE FUNCTION heddle_wake_leader();
