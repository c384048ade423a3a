-- The id of any run of a chain finds the chain, also after retention has dropped that run. Takes no lock on a table.
-- engine/internal/flows/run_id.go makes those ids, and describes their bits.

-- The first 32 bits of the SHA-256 of some bytes.
CREATE FUNCTION heddle_hash32(bytes bytea) RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT ('x' || encode(substr(sha256(bytes), 1, 4), 'hex'))::bit(32)::int8
$$;

-- The code of the chain that begins with a run: 30 bits of the tick in which the run began, and a hash of its id.
CREATE FUNCTION heddle_chain_code(first_run uuid) RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT (((('x' || encode(substr(uuid_send(first_run), 1, 6), 'hex'))::bit(48)::int8 >> 10) & 1073741823) << 32) | heddle_hash32(uuid_send(first_run))
$$;

-- The first run of the chain whose code is in the id of a run that is not stored. NULL unless exactly one chain has that code,
-- and a run after that one. It reads one index entry for each chain that began in the same tick.
CREATE FUNCTION heddle_chain_of_dropped_run(dropped uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    bits      bit(128) := ('x' || encode(uuid_send(dropped), 'hex'))::bit(128);
    masked    int8 := substring(bits FROM 67)::int8;
    -- A client chooses the id of the first run, so that may be ahead of the later ones. 2^20 ticks are twelve days.
    last_tick int8 := substring(bits FOR 38)::int8 + 1048576;
    tick      int8 := last_tick - ((last_tick - (masked >> 32)) & 1073741823);
    code      int8;
    candidate uuid;
    beyond    uuid;
    first_run uuid;
BEGIN
    -- Most other ids end here, because the tick is before 2024.
    IF tick < 1664128125 OR last_tick >= 274877906943 THEN
        RETURN NULL;
    END IF;
    code := masked # heddle_hash32(substr(uuid_send(dropped), 1, 8));
    candidate := rpad(lpad(to_hex(tick << 10), 12, '0'), 32, '0')::uuid;
    beyond := rpad(lpad(to_hex((tick + 1) << 10), 12, '0'), 32, '0')::uuid;
    LOOP
        candidate := (SELECT f.origin FROM flows f WHERE f.origin > candidate AND f.origin < beyond ORDER BY f.origin LIMIT 1);
        EXIT WHEN candidate IS NULL;
        CONTINUE WHEN heddle_chain_code(candidate) <> code;
        IF first_run IS NOT NULL THEN
            RETURN NULL;
        END IF;
        first_run := candidate;
    END LOOP;
    IF first_run IS NULL THEN
        RETURN NULL;
    END IF;
    -- Work that a client has submitted under such an id must not give it rights to the chain.
    IF NOT EXISTS (SELECT FROM flows f WHERE f.origin = first_run AND f.workflow_id > dropped)
       OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = dropped) OR EXISTS (SELECT FROM finished_jobs j WHERE j.workflow_id = dropped)
       OR EXISTS (SELECT FROM workflows w WHERE w.id = dropped) OR EXISTS (SELECT FROM keyed d WHERE d.workflow_id = dropped)
       OR EXISTS (SELECT FROM submissions s WHERE s.workflow_id = dropped) THEN
        RETURN NULL;
    END IF;
    RETURN first_run;
END $$;

-- The first run of the chain that a run is in, or else that run. Retention may have removed either.
CREATE OR REPLACE FUNCTION heddle_first_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    first uuid;
BEGIN
    SELECT f.origin INTO first FROM flows f WHERE f.workflow_id = run AND f.node = 1;
    IF NOT FOUND THEN
        first := heddle_chain_of_dropped_run(run);
    END IF;
    RETURN coalesce(first, run);
END $$;

-- The last run of the chain that a run is in, or else that run. The walk begins at the run with the highest id. That is the last one,
-- unless several began in one millisecond or the clock was set back.
CREATE OR REPLACE FUNCTION heddle_last_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    first uuid;
    later uuid;
BEGIN
    SELECT f.origin, f.continued_by INTO first, later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
    IF NOT FOUND THEN
        first := heddle_chain_of_dropped_run(run);
    ELSIF later IS NULL THEN
        RETURN run;
    END IF;
    first := coalesce(first, run);
    later := coalesce((SELECT f.workflow_id FROM flows f WHERE f.origin = first ORDER BY f.workflow_id DESC LIMIT 1), later);
    WHILE later IS NOT NULL LOOP
        run := later;
        SELECT f.continued_by INTO later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
    END LOOP;
    RETURN run;
END $$;
