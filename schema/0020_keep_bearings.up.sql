-- What a new leader needs to notice that the database was copied, or that its clock went back, and the term of the seat,
-- apart from its beat. Takes SHARE ROW EXCLUSIVE on seat for a moment.

-- One row: how the last leader found the database.
-- server, database, tables, timeline: the server's system identifier, the database's name, the oid of this table, and
-- heddle_timeline(). moved: how they differed when they last did, at moved_at.
-- seen_at: the clock when the leader last looked. seen_xid: the first transaction after that.
CREATE TABLE bearings (
    one      bool PRIMARY KEY DEFAULT true CHECK (one),
    timeline int4,
    tables   int8,
    moved_at timestamptz,
    seen_at  timestamptz,
    seen_xid int8,
    server   text,
    database text,
    moved    text
) WITH (fillfactor = 20);
INSERT INTO bearings DEFAULT VALUES;

-- The system identifier; empty where a hoster hides it.
CREATE FUNCTION heddle_server() RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT system_identifier::text FROM pg_control_system());
EXCEPTION WHEN feature_not_supported OR insufficient_privilege OR undefined_function THEN
    RETURN '';
END $$;

-- Each beat leaves a version of the seat's row, and an old snapshot keeps them all. Writes of the log read this copy.
CREATE TABLE seat_term (
    one      bool PRIMARY KEY DEFAULT true CHECK (one),
    lock_key int8 NOT NULL,
    term     int8 NOT NULL
);

CREATE FUNCTION heddle_copy_term() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('UPDATE %I.seat_term SET term = $1 WHERE one', TG_TABLE_SCHEMA) USING NEW.term;
    RETURN NULL;
END $$;
CREATE TRIGGER copy_term AFTER UPDATE OF term ON seat FOR EACH ROW EXECUTE FUNCTION heddle_copy_term();
INSERT INTO seat_term (lock_key, term) SELECT lock_key, term FROM seat;

CREATE OR REPLACE FUNCTION heddle_hold_seat(want_term int8, want_timeline int4) RETURNS void LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    key int8;
    cur int8;
    tli int4;
BEGIN
    SELECT lock_key INTO key FROM seat_term WHERE one;
    PERFORM pg_advisory_xact_lock_shared(key);
    SELECT term INTO cur FROM seat_term WHERE one;
    IF cur IS DISTINCT FROM want_term THEN
        RAISE EXCEPTION 'the seat is taken: term % is not %', want_term, cur USING ERRCODE = 'HD002';
    END IF;
    tli := heddle_timeline();
    IF tli IS DISTINCT FROM want_timeline THEN
        RAISE EXCEPTION 'the server was promoted: timeline % is not %', want_timeline, tli USING ERRCODE = 'HD002';
    END IF;
END $$;
