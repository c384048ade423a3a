-- Waits for other runs. Takes no lock that holds up running engines.

INSERT INTO routes (id, queue, kind) OVERRIDING SYSTEM VALUE VALUES (-4, 'heddle.wait', 'heddle.ended') ON CONFLICT DO NOTHING;

-- One row for each such wait, from its creation until its workflow is removed.
-- target: the run; of a chain that the wait follows, the first one. NULL: unique_key has not been resolved.
-- found: the leader has seen that run, and the maker of the wait may read it. reach: a heddle.v1.TargetReach, or NULL.
-- open: false once the leader has seen that the wait has ended. life: rises when a retry opens it again.
-- due_at: when the leader has to examine the wait. sought_since: since when it has looked for the run in vain.
CREATE TABLE run_waits (
    workflow_id  uuid NOT NULL,
    target       uuid,
    due_at       timestamptz DEFAULT now(),
    sought_since timestamptz,
    node         int4 NOT NULL,
    target_node  int4 NOT NULL,
    life         int4 NOT NULL DEFAULT 0,
    open         bool NOT NULL DEFAULT true,
    found        bool NOT NULL DEFAULT false,
    unique_key   text COLLATE "C" NOT NULL,
    path         text COLLATE "C" NOT NULL,
    reach        bytea,
    PRIMARY KEY (workflow_id, node)
) WITH (autovacuum_vacuum_scale_factor = 0.02);
CREATE INDEX run_waits_open ON run_waits (workflow_id, node) WHERE open;
CREATE INDEX run_waits_due ON run_waits (due_at) WHERE due_at IS NOT NULL;
-- A whole path may be too long for an index.
CREATE INDEX run_waits_target ON run_waits (target, target_node, right(path, 100), uuid_send(workflow_id), node) WHERE open;
CREATE INDEX run_waits_key ON run_waits (unique_key) WHERE open AND target IS NULL;

-- The run that holds a key, or else the newest one that had it. Without a key, the run that does the work of the submission id.
CREATE FUNCTION heddle_named_run(id uuid, of_key text) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF of_key = '' THEN
        RETURN coalesce((SELECT d.run FROM keyed d WHERE d.workflow_id = id), id);
    END IF;
    RETURN heddle_last_run(coalesce((SELECT k.workflow_id FROM unique_keys k WHERE k.key = of_key),
                                    (SELECT d.run FROM keyed d WHERE d.key = of_key ORDER BY d.workflow_id DESC LIMIT 1)));
END $$;

-- The node at a path, or NULL. The calls of a flow that was submitted alone (4096) count as members of the root.
CREATE FUNCTION heddle_node_at(run uuid, path text) RETURNS int4 LANGUAGE plpgsql STABLE AS $$
DECLARE
    holders int4[] := CASE WHEN EXISTS (SELECT FROM workflows w WHERE w.id = run AND w.flags & 4096 <> 0) THEN ARRAY[0, 1] ELSE ARRAY[0] END;
    holder  int4;
    part    text COLLATE "default";
    member  int4;
BEGIN
    FOREACH part IN ARRAY string_to_array(path, '/') LOOP
        FOREACH holder IN ARRAY holders LOOP
            member := coalesce((SELECT j.node FROM jobs j WHERE j.workflow_id = run AND j.batch = holder AND j.name = part LIMIT 1),
                               (SELECT f.node FROM finished_jobs f WHERE f.workflow_id = run AND f.batch = holder AND f.name = part LIMIT 1),
                               (SELECT b.node FROM batches b WHERE b.workflow_id = run AND b.parent = holder AND b.name = part LIMIT 1));
            EXIT WHEN member IS NOT NULL;
        END LOOP;
        EXIT WHEN member IS NULL;
        holders := ARRAY[member];
    END LOOP;
    RETURN member;
END $$;

-- Whether a workflow has the shape that SubmitAfter gives it, and so the result of its node 1.
CREATE FUNCTION heddle_is_job_after_run(run uuid) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM run_waits w WHERE w.workflow_id = run AND w.node = 2) THEN
        RETURN false;
    END IF;
    RETURN heddle_node_at(run, 'after') IS NOT DISTINCT FROM 2
       AND (EXISTS (SELECT FROM jobs j WHERE j.workflow_id = run AND j.node = 1 AND j.name IS NULL AND j.route + 0 > 0)
            OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = run AND f.node = 1 AND f.name IS NULL AND f.route + 0 > 0));
END $$;

-- Whether an open wait names a run: by its id, by an id that has joined it, by its chain, or by a key that now leads to it.
CREATE FUNCTION heddle_is_awaited(id uuid) RETURNS bool LANGUAGE plpgsql STABLE SET enable_seqscan = off AS $$
DECLARE
    names  uuid[] := ARRAY[id, CASE WHEN heddle_last_run(id) = id THEN heddle_first_run(id) END];
    of_key text := (SELECT d.key FROM keyed d WHERE d.workflow_id = id);
BEGIN
    IF of_key IS NOT NULL THEN
        IF EXISTS (SELECT FROM run_waits w WHERE w.open AND w.target IS NULL AND w.unique_key = of_key) AND heddle_named_run(NULL, of_key) = id THEN
            RETURN true;
        END IF;
        names := names || ARRAY(SELECT d.workflow_id FROM keyed d WHERE d.run = ANY(names));
    END IF;
    RETURN (SELECT w.target FROM run_waits w WHERE w.open AND w.target = ANY(names) ORDER BY w.target LIMIT 1) IS NOT NULL;
END $$;

-- Whether that holds for any run in a span of ids.
CREATE FUNCTION heddle_any_awaited(first uuid, last uuid) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM (SELECT DISTINCT w.target, CASE WHEN w.target IS NULL THEN w.unique_key ELSE '' END AS of_key FROM run_waits w WHERE w.open) t
         CROSS JOIN LATERAL (SELECT heddle_named_run(t.target, t.of_key) AS run OFFSET 0) named
         CROSS JOIN LATERAL unnest(ARRAY[named.run, heddle_last_run(named.run)]) kept (id)
         WHERE kept.id >= first AND kept.id < last);
END $$;

-- Checks the field "ended" of a wait in heddle_submit.
CREATE FUNCTION heddle_check_target(wait jsonb, path text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    id    text := coalesce(wait #>> '{ended,id}', '');
    names text := coalesce(wait #>> '{ended,path}', '');
BEGIN
    IF strpos(coalesce(obj_description('submissions'::regclass, 'pg_class'), ''), ' and links runs') = 0 THEN
        RAISE EXCEPTION 'heddle_submit: the engines of this database do not support waits for other runs yet; upgrade all of them, and start one'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    ELSIF wait ->> 'signal' <> '' OR wait ? 'question' THEN
        PERFORM heddle_refuse(path, 'is set, but so is signal or question; set only one of them');
    ELSIF (id = '') = (coalesce(wait #>> '{ended,unique}', '') = '') THEN
        PERFORM heddle_refuse(path, 'set exactly one of id, unique');
    ELSIF id <> '' AND (id !~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(/[1-9][0-9]{0,8})?$' OR id ~ '^[0-]{36}') THEN
        PERFORM heddle_refuse(path || '.id', format('%s is not the id of a run or a job; for a unique key, set unique instead', to_jsonb(left(id, 60))));
    ELSIF names <> '' AND id LIKE '%/%' THEN
        PERFORM heddle_refuse(path || '.path', 'is set, but the id names a node already; give the id of its run');
    ELSIF names ~ '^/|//|/$' THEN
        PERFORM heddle_refuse(path || '.path', format('%s has an empty name; write it as in "load/orders"', to_jsonb(left(names, 60))));
    END IF;
END $$;

-- As before, with WaitSpec.ended.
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

-- As before, and it calls heddle_check_target.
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

-- No engine of an earlier release can use tables that are created with this migration, so programs need not wait for an engine.
DO $$ BEGIN
    IF (SELECT applied_at = now() FROM schema_migrations WHERE version = 1) THEN
        EXECUTE format('COMMENT ON TABLE submissions IS %L',
            replace(obj_description('submissions'::regclass, 'pg_class'), ' and reads JSON', ' and reads JSON and links runs'));
    END IF;
END $$;
