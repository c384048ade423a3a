-- Marks the values that an SDK has encoded from a struct or a schema. Takes ACCESS EXCLUSIVE on messages, for a moment.

ALTER TABLE messages ADD COLUMN typed bool NOT NULL DEFAULT false;

-- As before, with JobOptions.typedArgs and Submission.tenant.
CREATE OR REPLACE FUNCTION heddle_fields(message text) RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT '{
        "Submission": {"id": "text", "name": "name", "job": "JobSpec", "graph": "Graph", "flow": "JobSpec", "root": "BatchSpec",
                       "headers": "headers", "repeat": "bool", "runAt": "time", "unique": "name", "uniqueFor": "duration",
                       "onConflict": "OnConflict", "freeOnFailure": "bool", "tags": "[]name", "uniqueByArgs": "bool", "tenant": "name"},
        "JobSpec":    {"kind": "name", "queue": "name", "priority": "priority", "runAt": "time", "args": "json", "argsJson": "text",
                       "key": "name", "options": "JobOptions", "tenant": "name", "uses": "[]name"},
        "JobOptions": {"retry": "RetryPolicy", "timeout": "duration", "heartbeatTimeout": "duration", "waitTimeout": "duration",
                       "deadline": "duration", "headers": "headers", "tags": "[]name", "delay": "duration", "typedArgs": "bool"},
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

-- As before, with typedValue.
CREATE OR REPLACE FUNCTION heddle_checked_message(message jsonb, max_body int8) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    fields jsonb := '{"workflowId": "text", "path": "text", "unique": "name", "start": "Submission", "signal": "name", "id": "name",
                      "value": "json", "valueJson": "text", "headers": "headers", "typedValue": "bool"}';
    m      jsonb := '{}';
    field  text;
    item   jsonb;
BEGIN
    IF jsonb_typeof(message) IS DISTINCT FROM 'object' THEN
        PERFORM heddle_refuse('', 'the message is not a JSON object');
    END IF;
    FOR field, item IN SELECT * FROM jsonb_each(message) LOOP
        field := CASE field WHEN 'workflow_id' THEN 'workflowId' WHEN 'value_json' THEN 'valueJson' ELSE field END;
        IF NOT fields ? field THEN
            PERFORM heddle_refuse('', format('%s is not a field here; use %s', to_jsonb(left(field, 60)),
                (SELECT string_agg(name, ', ' ORDER BY name) FROM jsonb_object_keys(fields) name)));
        ELSIF m ? field THEN
            PERFORM heddle_refuse('', format('%s is set twice, in two spellings; remove one', field));
        ELSIF item <> 'null' AND (item <> '""' OR field = 'value') THEN
            m := m || jsonb_build_object(field, heddle_checked(item, fields ->> field, field, max_body));
        END IF;
    END LOOP;

    IF NOT m ? 'signal' THEN
        PERFORM heddle_refuse('signal', 'is empty; name the signal that the flow receives');
    ELSIF num_nonnulls(m -> 'workflowId', m -> 'unique', m -> 'start') <> 1 THEN
        PERFORM heddle_refuse('', 'set exactly one of workflowId, unique, start');
    ELSIF m ->> 'workflowId' !~* '^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$' THEN
        PERFORM heddle_refuse('workflowId', format('%s is not the id of a run; use unique for a key of your own', to_jsonb(left(m ->> 'workflowId', 60))));
    ELSIF m ? 'path' AND NOT m ? 'workflowId' THEN
        PERFORM heddle_refuse('path', 'is set without workflowId; name the run by its id');
    ELSIF m ? 'start' AND (NOT m -> 'start' ? 'flow' OR coalesce(m #>> '{start,unique}', '') = '') THEN
        PERFORM heddle_refuse('start', 'needs flow and unique, since the message goes to the flow that holds that key');
    ELSIF m #>> '{start,onConflict}' NOT IN ('ON_CONFLICT_UNSPECIFIED', 'ON_CONFLICT_JOIN') THEN
        PERFORM heddle_refuse('start.onConflict', 'is set, but the message goes to the run that holds the key; leave it out');
    ELSIF m ?& '{value,valueJson}' THEN
        PERFORM heddle_refuse('', 'set value or valueJson, not both');
    ELSIF m ? 'value' THEN
        m := m - 'value' || jsonb_build_object('valueJson', (m -> 'value')::text);
    END IF;
    PERFORM (m ->> 'valueJson')::json;
    IF octet_length(m ->> 'valueJson') > max_body THEN
        PERFORM heddle_refuse('value', format('has %s bytes, but at most %s are allowed; keep it elsewhere and pass a key, or start the engine with a larger --max-body',
            octet_length(m ->> 'valueJson'), max_body));
    END IF;
    RETURN m;
EXCEPTION -- The block writes nothing, so it uses up no transaction id.
    WHEN invalid_parameter_value THEN
        RAISE invalid_parameter_value USING MESSAGE = regexp_replace(SQLERRM, '^heddle_submit', 'heddle_post');
    WHEN invalid_text_representation THEN
        RAISE invalid_parameter_value USING MESSAGE = 'heddle_post: valueJson: is not JSON; pass text as value';
END $$;
