-- Takes ACCESS EXCLUSIVE on workflows, batches, jobs and append_keys. It refuses while an open workflow relies on what it removes.
LOCK TABLE workflows, batches IN ACCESS EXCLUSIVE MODE;
DO $$ BEGIN
    IF EXISTS (SELECT FROM workflows w WHERE w.state <> 2
                  AND (w.details IS NOT NULL OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = w.id AND b.details IS NOT NULL))) THEN
        RAISE EXCEPTION 'workflows use producers, fail-fast batches, concurrency, skips or large additions, which the earlier release does not know'
            USING HINT = 'Cancel them or let them end first.';
    END IF;
    EXECUTE format('COMMENT ON TABLE submissions IS %L', replace(obj_description('submissions'::regclass, 'pg_class'), ' and controls batches', ''));
END $$;
DROP TABLE addition_parts;
DROP INDEX IF EXISTS jobs_queued, batches_queued;
ALTER TABLE append_keys DROP COLUMN is_part;
ALTER TABLE batches DROP COLUMN details;
ALTER TABLE workflows DROP COLUMN details;

CREATE OR REPLACE FUNCTION heddle_fields(message text) RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT '{
        "Submission": {"id": "text", "name": "name", "job": "JobSpec", "graph": "Graph", "flow": "JobSpec", "root": "BatchSpec",
                       "headers": "headers", "repeat": "bool", "runAt": "time", "unique": "name", "uniqueFor": "duration",
                       "onConflict": "OnConflict", "freeOnFailure": "bool", "tags": "[]name", "uniqueByArgs": "bool"},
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
        "WaitSpec":   {"signal": "name", "for": "duration", "until": "time", "question": "Question", "ended": "Target"},
        "Target":     {"id": "text", "unique": "name", "path": "text"},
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
