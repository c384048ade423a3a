-- Producers, fail-fast batches, concurrency, jobs that skip themselves, and additions of any size.
-- Takes ACCESS EXCLUSIVE on workflows, batches and append_keys for a moment, and reads none of them.

-- The options and counts that few batches have, as engine/tables/batch_details.go encodes them. NULL if all are zero.
ALTER TABLE workflows ADD COLUMN details bytea;
ALTER TABLE batches ADD COLUMN details bytea;

-- The members that are ready, but wait for a place. Other work has no entry.
CREATE INDEX jobs_queued ON jobs (workflow_id, batch, node) WHERE flags & 262144 <> 0;
CREATE INDEX batches_queued ON batches (workflow_id, parent, node) WHERE flags & 2097152 <> 0;

-- True if the row is about a part of a large addition, which also has a row for its first nodes.
ALTER TABLE append_keys ADD COLUMN is_part bool;

-- The jobs of large additions, until they have joined their batches. Each array has one element for each job of the part.
CREATE TABLE addition_parts (
    workflow_id  uuid NOT NULL,
    upload_id    uuid NOT NULL,
    part         int4 NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    jobs         int4 NOT NULL,
    containers   int4[] NOT NULL, -- 0: the batch that grows; -1, -2, ...: a batch among the first nodes of the addition
    identities   uuid[] NOT NULL, -- equal for two jobs of a batch that have the same name, or no name and the same content
    names        text[] NOT NULL,
    kinds        text[] NOT NULL,
    queues       text[] NOT NULL,
    keys         text[] NOT NULL,
    priorities   int2[] NOT NULL,
    max_attempts int2[] NOT NULL,
    run_ats      int8[] NOT NULL, -- microseconds since the Unix epoch, or 0
    args         bytea[] NOT NULL,
    opts         bytea[] NOT NULL,
    twins        int4[],          -- how many earlier jobs of the addition have the same identity; NULL if none has one
    -- The rest is NULL until the addition is accepted.
    batch        int4,
    first_node   int4,            -- the number that the node -1 has got
    by_node      int4,            -- the job that adds them, or 0
    at_once      bool,            -- that job has called AddNow
    cleanup      bool,            -- the jobs in the batch that grows clean up
    scopes       bytea,           -- for each run of equal containers, what the idempotency keys are derived from
    PRIMARY KEY (workflow_id, upload_id, part)
);

-- As before, with NodeSpec.producer, BatchSpec.failFast and BatchSpec.concurrency.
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
                       "cleanup": "bool", "producer": "bool"},
        "BatchSpec":  {"toleranceCount": "int", "tolerancePercent": "number", "open": "bool", "priority": "priority",
                       "failFast": "bool", "concurrency": "int"},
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

-- As before, and it checks those three fields.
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
    -- No engine of an earlier release can use tables that are created with this migration, so programs need not wait for an engine.
    IF (SELECT applied_at = now() FROM schema_migrations WHERE version = 1) THEN
        EXECUTE format('COMMENT ON TABLE submissions IS %L',
            replace(obj_description('submissions'::regclass, 'pg_class'), ' and hashes arguments', ' and hashes arguments and controls batches'));
    END IF;
END $$;
