-- How often a flow has forgotten each call, which is part of the call's idempotency key.
-- Takes ACCESS EXCLUSIVE on flows for a moment.

-- forgotten: for the name of a call, how often retries have made the flow forget it since its last lap began.
-- counted_eras: how many of its eras began with such a retry. Each of the others began a lap.
ALTER TABLE flows ADD COLUMN counted_eras int4 NOT NULL DEFAULT 0, ADD COLUMN forgotten jsonb;

-- The name in the body of a call. Engines of all releases write its place first, unless that is 0, and then its name,
-- which has at most 200 bytes.
CREATE FUNCTION heddle_call_name(body bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
    i    int4 := 0;
    size int4;
BEGIN
    IF substr(body, 1, 1) = '\x08'::bytea THEN
        i := 1;
        WHILE get_byte(body, i) >= 128 LOOP
            i := i + 1;
        END LOOP;
        i := i + 1;
    END IF;
    IF substr(body, i + 1, 1) <> '\x12'::bytea THEN
        RETURN NULL;
    END IF;
    size := get_byte(body, i + 1);
    IF size >= 128 THEN
        i := i + 1;
        size := size - 128 + 128 * get_byte(body, i + 1);
    END IF;
    RETURN convert_from(substr(body, i + 3, size), 'UTF8');
END $$;
