-- Takes ACCESS EXCLUSIVE on run_waits, and SHARE on jobs while it looks for open waits: an earlier release would never end them.
LOCK TABLE jobs IN SHARE MODE;
DO $$ BEGIN
    IF EXISTS (SELECT FROM jobs WHERE route = -4) THEN
        RAISE EXCEPTION 'workflows wait for other runs, which the earlier release does not know'
            USING HINT = 'Cancel them or let them end first.';
    END IF;
    EXECUTE format('COMMENT ON TABLE submissions IS %L', replace(obj_description('submissions'::regclass, 'pg_class'), ' and links runs', ''));
END $$;
DROP FUNCTION heddle_named_run, heddle_node_at, heddle_is_job_after_run, heddle_is_awaited, heddle_any_awaited, heddle_check_target;
DROP TABLE run_waits;

CREATE OR REPLACE FUNCTION heddle_fields(message text) RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT '{
        "Submission": {"id": "text", "name": "name", "job": "JobSpec", "graph": "Graph", "flow": "JobSpec", "root": "BatchSpec",
                       "headers": "headers", "repeat": "bool", "runAt": "time", "unique": "name", "uniqueFor": "duration",
                       "onConflict": "OnConflict", "freeOnFailure": "bool", "tags": "[]name"},
        "JobSpec":    {"kind": "name", "queue": "name", "priority": "priority", "runAt": "time", "args": "json", "argsJson": "text",
                       "key": "name", "options": "JobOptions", "tenant": "name", "uses": "[]name"},
        "JobOptions": {"retry": "RetryPolicy", "timeout": "duration", "heartbeatTimeout": "duration", "waitTimeout": "duration",
                       "deadline": "duration", "headers": "headers", "tags": "[]name", "delay": "duration"},
        "RetryPolicy": {"attempts": "int", "backoff": "Backoff", "initial": "duration", "factor": "number", "max": "duration",
                        "delays": "[]duration", "jitter": "number"},
        "Graph":      {"nodes": "[]NodeSpec", "edges": "[]Edge"},
        "NodeSpec":   {"name": "name", "container": "int", "in": "text", "job": "JobSpec", "batch": "BatchSpec", "wait": "WaitSpec",
                       "flow": "JobSpec", "join": "int", "parents": "int", "children": "int", "after": "[]ParentRef", "hold": "bool",
                       "cleanup": "bool"},
        "BatchSpec":  {"toleranceCount": "int", "tolerancePercent": "number", "open": "bool", "priority": "priority"},
        "WaitSpec":   {"signal": "name", "for": "duration", "until": "time", "question": "Question"},
        "Question":   {"title": "text", "text": "text", "fields": "[]Field"},
        "Field":      {"name": "text", "label": "text", "type": "FieldType", "choices": "[]text", "required": "bool", "value": "text"},
        "ParentRef":  {"path": "text", "on": "[]Outcome"},
        "Edge":       {"parent": "int", "child": "int", "on": "int"},
        "OnConflict": ["ON_CONFLICT_UNSPECIFIED", "ON_CONFLICT_JOIN", "ON_CONFLICT_REFUSE", "ON_CONFLICT_REPLACE", "ON_CONFLICT_RUN_AGAIN"],
        "Backoff":    ["BACKOFF_UNSPECIFIED", "BACKOFF_EXPONENTIAL", "BACKOFF_FIXED", "BACKOFF_POLYNOMIAL", "BACKOFF_LIST"],
        "FieldType":  ["FIELD_TYPE_UNSPECIFIED", "FIELD_TYPE_LINES", "FIELD_TYPE_NUMBER", "FIELD_TYPE_YES_NO"],
        "Outcome":    ["OUTCOME_UNSPECIFIED", "OUTCOME_SUCCEEDED", "OUTCOME_FAILED", "OUTCOME_CANCELLED", "OUTCOME_SKIPPED"]
    }'::jsonb -> message
$$;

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
