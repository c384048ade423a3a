-- Takes ACCESS EXCLUSIVE on seat for a moment.
CREATE OR REPLACE FUNCTION heddle_hold_seat(want_term int8, want_timeline int4) RETURNS void LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    key int8;
    cur int8;
    tli int4;
BEGIN
    SELECT lock_key INTO key FROM seat;
    PERFORM pg_advisory_xact_lock_shared(key);
    SELECT term INTO cur FROM seat;
    IF cur IS DISTINCT FROM want_term THEN
        RAISE EXCEPTION 'the seat is taken: term % is not %', want_term, cur USING ERRCODE = 'HD002';
    END IF;
    tli := heddle_timeline();
    IF tli IS DISTINCT FROM want_timeline THEN
        RAISE EXCEPTION 'the server was promoted: timeline % is not %', want_timeline, tli USING ERRCODE = 'HD002';
    END IF;
END $$;
DROP TRIGGER copy_term ON seat;
DROP FUNCTION heddle_copy_term();
DROP TABLE seat_term;
DROP FUNCTION heddle_server();
DROP TABLE bearings;
