-- Takes no lock on a table.

CREATE OR REPLACE FUNCTION heddle_seen(entered xid, written xid, seen pg_snapshot) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT pg_snapshot_xmax(seen)::text::int8 <= n.next
       AND pg_visible_in_snapshot(greatest(n.next - greatest(mod(mod(n.next - written::text::int8, 4294967296) + 4294967296, 4294967296),
                                                             mod(mod(n.next - entered::text::int8, 4294967296) + 4294967296, 4294967296)), 3)::text::xid8, seen)
      FROM (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::int8 AS next) n
$$;

CREATE OR REPLACE FUNCTION heddle_note_insert() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog AS $$
BEGIN
    PERFORM set_config('heddle.inserting', (TG_WHEN = 'BEFORE')::text, true);
    RETURN NULL;
END $$;

CREATE OR REPLACE FUNCTION heddle_checked(value jsonb, shape text, path text, max_body int8) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    fields  jsonb := heddle_fields(shape);
    checked jsonb := '{}';
    given   text;
    field   text;
    item    jsonb;
    fault   text;
    one_of  text[] := CASE shape WHEN 'Submission' THEN '{job,flow,graph}'::text[] WHEN 'NodeSpec' THEN '{job,flow,batch,wait}' END;
BEGIN
    IF shape = 'json' THEN
        RETURN value;
    ELSIF shape LIKE '[]%' THEN
        IF jsonb_typeof(value) = 'array' THEN
            RETURN (SELECT coalesce(jsonb_agg(heddle_checked(e.item, substr(shape, 3), format('%s[%s]', path, e.n - 1), max_body) ORDER BY e.n), '[]')
                      FROM jsonb_array_elements(value) WITH ORDINALITY e (item, n));
        END IF;
        fault := 'is not a list; put it in [ ]';
    ELSIF shape <> 'headers' AND jsonb_typeof(fields) IS DISTINCT FROM 'object' THEN
        fault := heddle_fault(value, shape);
        IF fault IS NULL THEN
            RETURN value;
        END IF;
    ELSIF jsonb_typeof(value) <> 'object' THEN
        fault := 'is not a JSON object';
    END IF;
    IF fault IS NOT NULL THEN
        PERFORM heddle_refuse(path, CASE WHEN length(value::text) > 60 THEN left(value::text, 60) || '...' ELSE value::text END || ' ' || fault);
    END IF;

    FOR given, item IN SELECT * FROM jsonb_each(value) LOOP
        field := given;
        IF shape <> 'headers' THEN
            IF given ~ '^[a-z]+(_[a-z]+)+$' THEN -- run_at is runAt
                field := left(given, 1) || substr(replace(initcap(replace(given, '_', ' ') COLLATE "C"), ' ', ''), 2);
            END IF;
            IF NOT fields ? field THEN
                PERFORM heddle_refuse(path, format('%s is not a field here; use %s', to_jsonb(left(given, 60)),
                    (SELECT string_agg(name, ', ' ORDER BY name) FROM jsonb_object_keys(fields) name)));
            ELSIF checked ? field THEN
                PERFORM heddle_refuse(path, format('%s is set twice, in two spellings; remove one', field));
            END IF;
        END IF;
        IF item <> 'null' THEN
            checked := checked || jsonb_build_object(field, heddle_checked(item, coalesce(fields ->> field, 'text'), path || '.' || given, max_body));
        END IF;
    END LOOP;

    IF one_of IS NOT NULL AND (SELECT count(*) FROM unnest(one_of) name WHERE checked ? name) <> 1 THEN
        PERFORM heddle_refuse(path, 'set exactly one of ' || array_to_string(one_of, ', '));
    ELSIF shape = 'WaitSpec' AND checked ? 'ended' THEN
        PERFORM heddle_check_target(checked, path || '.ended');
    ELSIF shape = 'JobSpec' THEN
        IF coalesce(checked ->> 'kind', '') = '' THEN
            PERFORM heddle_refuse(path || '.kind', 'is empty; name the kind of job that a worker handles');
        ELSIF checked ->> 'kind' LIKE 'flow:%' THEN
            PERFORM heddle_refuse(path || '.kind', format('%s names a flow; submit it as {"flow": {"kind": %s}}', checked -> 'kind', to_jsonb(substr(checked ->> 'kind', 6))));
        ELSIF checked ?& '{args,argsJson}' THEN
            PERFORM heddle_refuse(path, 'set args or argsJson, not both');
        ELSIF checked ? 'args' THEN
            checked := checked - 'args' || jsonb_build_object('argsJson', (checked -> 'args')::text);
        END IF;
        IF octet_length(checked ->> 'argsJson') > max_body THEN
            PERFORM heddle_refuse(path, format('has %s bytes of arguments, but at most %s are allowed; keep them elsewhere and pass a key, or start the engine with a larger --max-body',
                octet_length(checked ->> 'argsJson'), max_body));
        END IF;
    END IF;
    RETURN checked;
END $$;

CREATE OR REPLACE FUNCTION heddle_submit(submission jsonb) RETURNS uuid LANGUAGE plpgsql SET standard_conforming_strings = on AS $$
DECLARE
    said      text := coalesce(obj_description('submissions'::regclass, 'pg_class'), ''); -- see internal/bounds
    max_nodes int8 := substring(said FROM '--max-nodes (\d+)');
    micros    int8 := extract(epoch FROM clock_timestamp()) * 1000000;
    s         jsonb;
    id        text;
BEGIN
    IF strpos(said, ' and reads JSON') = 0 THEN
        RAISE EXCEPTION 'heddle_submit: the engines of this database do not take submissions from SQL yet; upgrade all of them, and start one'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    s := heddle_checked(coalesce(submission, 'null'), 'Submission', '', substring(said FROM '--max-body (\d+)')::int8);
    IF s -> 'uniqueByArgs' = 'false' THEN -- Engines of an earlier release would refuse the field.
        s := s - 'uniqueByArgs';
    END IF;
    IF strpos(said, ' and controls batches') = 0
       AND jsonb_path_exists(s, '$.graph.nodes[*] ? (exists(@.producer) || exists(@.batch.failFast) || exists(@.batch.concurrency))') THEN
        RAISE EXCEPTION 'heddle_submit: the engines of this database do not support producer, failFast and concurrency yet; upgrade all of them, and start one'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    ELSIF s -> 'root' ?| ARRAY['failFast', 'concurrency'] THEN
        PERFORM heddle_refuse('root', 'failFast or concurrency is set, but only a batch inside the workflow can have them; put the jobs into one');
    END IF;
    IF jsonb_array_length(s #> '{graph,nodes}') > max_nodes THEN
        PERFORM heddle_refuse('graph', format('has %s nodes, but at most %s are allowed; divide it, or start the engine with a larger --max-nodes',
            jsonb_array_length(s #> '{graph,nodes}'), max_nodes));
    ELSIF NOT s ? 'graph' AND (s ->> 'name' <> '' OR s -> 'root' <> '{}') THEN
        PERFORM heddle_refuse('', 'name or root is set, but only a graph has them; to find a single job again, give it tags or a unique key');
    ELSIF s ? 'uniqueByArgs' THEN
        IF strpos(said, ' and hashes arguments') = 0 THEN
            RAISE EXCEPTION 'heddle_submit: the engines of this database do not support uniqueByArgs yet; upgrade all of them, and start one'
                USING ERRCODE = 'object_not_in_prerequisite_state';
        ELSIF s ? 'graph' THEN
            PERFORM heddle_refuse('uniqueByArgs', 'is set, but only a job or a flow has arguments; set unique instead');
        ELSIF s ->> 'unique' <> '' THEN
            PERFORM heddle_refuse('uniqueByArgs', 'is set, but so is unique; set only one of them');
        END IF;
    ELSIF coalesce(s ->> 'unique', '') = '' AND (s ? 'uniqueFor' OR s -> 'freeOnFailure' = 'true' OR s ->> 'onConflict' <> 'ON_CONFLICT_UNSPECIFIED') THEN
        PERFORM heddle_refuse('unique', 'is empty, but uniqueFor, onConflict or freeOnFailure is set; name the key');
    END IF;

    id := nullif(lower(s ->> 'id'), '');
    IF id IS NULL THEN
        -- A UUIDv7 with the fraction of its millisecond, so that the ids of one transaction rise.
        id := (lpad(to_hex(micros / 1000), 12, '0') || '7' || lpad(to_hex(micros % 1000 * 4096 / 1000), 3, '0')
               || right(replace(gen_random_uuid()::text, '-', ''), 16))::uuid;
    ELSIF id !~ '^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$' THEN
        PERFORM heddle_refuse('id', format('%s is not a UUIDv7; leave it out, and use unique for a key of your own', to_jsonb(left(id, 60))));
    ELSIF abs(('x' || left(replace(id, '-', ''), 12))::bit(48)::int8 / 1000.0 - extract(epoch FROM now())) > 24 * 3600 THEN
        PERFORM heddle_refuse('id', format('the time in %s is more than a day off the database''s clock; make a new id', id));
    END IF;
    INSERT INTO submissions (workflow_id, part, parts, body) VALUES (id::uuid, 0, 1, convert_to((s || jsonb_build_object('id', id))::text, 'UTF8'));
    RETURN id;
END $$;

DO $$ BEGIN
    EXECUTE format('ALTER FUNCTION heddle_submit(jsonb) SET search_path = %I, pg_temp', current_schema());
END $$;
