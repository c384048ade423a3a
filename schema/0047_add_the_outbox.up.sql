-- What flows and the transactions of users send: messages, and detached children. Takes no lock on anything that exists before it.

-- body: a heddle.v1.Delivery, as JSON if heddle_post has written it. The rows of one lane are delivered in the order of their numbers.
-- workflow_id, node, place: the call that waits for the answer; NULL for a user's transaction. undo: an undo function has made it.
-- cancelled: its flow has cancelled it. parent: the flow around the sender, if the message is for that.
-- delayed: it could not be delivered, or is behind such a row. delivered_to: the address that has got it; only the answer is left to do.
-- restriction: the rights of a sender that may not reach all runs, as JSON.
CREATE TABLE outbox (
    number       int8 GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    lane         int8 NOT NULL,
    workflow_id  uuid,
    node         int4,
    place        int4,
    parent       int4,
    undo         bool NOT NULL DEFAULT false,
    cancelled    bool NOT NULL DEFAULT false,
    delayed      bool NOT NULL DEFAULT false,
    delivered_to text,
    author       text NOT NULL DEFAULT 'postgres:' || session_user,
    restriction  bytea,
    body         bytea NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 2000, vacuum_truncate = off);
CREATE UNIQUE INDEX outbox_calls ON outbox (workflow_id, node, place);
CREATE INDEX outbox_due ON outbox (number) WHERE NOT delayed;
CREATE INDEX outbox_delayed ON outbox (lane, number) WHERE delayed;

-- The transactions of users wake the leader as they do when they submit.
CREATE TRIGGER heddle_insert_begins BEFORE INSERT ON outbox FOR EACH STATEMENT EXECUTE FUNCTION heddle_note_insert();
CREATE TRIGGER heddle_insert_ends AFTER INSERT ON outbox FOR EACH STATEMENT EXECUTE FUNCTION heddle_note_insert();
CREATE CONSTRAINT TRIGGER heddle_wake_leader AFTER INSERT ON outbox DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.workflow_id IS NULL) EXECUTE FUNCTION heddle_wake_leader();

-- The nearest flow around an open job, or NULL. Only batches and flows hold nodes.
CREATE FUNCTION heddle_parent_flow(run uuid, job int4) RETURNS int4 LANGUAGE plpgsql STABLE AS $$
DECLARE
    holder int4 := (SELECT j.batch FROM jobs j WHERE j.workflow_id = run AND j.node = job);
    around int4;
BEGIN
    WHILE holder > 0 LOOP
        SELECT b.parent INTO around FROM batches b WHERE b.workflow_id = run AND b.node = holder;
        IF NOT FOUND THEN
            RETURN holder;
        END IF;
        holder := around;
    END LOOP;
    RETURN NULL;
END $$;

-- The first delayed row of each lane. It reads one index entry for a lane, however long that is.
CREATE FUNCTION heddle_first_delayed() RETURNS int8[] LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN ARRAY(
        WITH RECURSIVE head AS (
            (SELECT o.lane, o.number FROM outbox o WHERE o.delayed ORDER BY o.lane, o.number LIMIT 1)
            UNION ALL
            SELECT n.lane, n.number FROM head h
             CROSS JOIN LATERAL (SELECT o.lane, o.number FROM outbox o WHERE o.delayed AND o.lane > h.lane ORDER BY o.lane, o.number LIMIT 1) n
        ) SELECT number FROM head);
END $$;

-- Checks a heddle.v1.PostRequest, and returns it as the API takes it.
CREATE FUNCTION heddle_checked_message(message jsonb, max_body int8) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    fields jsonb := '{"workflowId": "text", "path": "text", "unique": "name", "start": "Submission", "signal": "name", "id": "name",
                      "value": "json", "valueJson": "text", "headers": "headers"}';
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

-- Posts a message to a flow, if the transaction commits. The text of the lane is that of flow.Lane.
CREATE FUNCTION heddle_post(message jsonb) RETURNS void LANGUAGE plpgsql SET standard_conforming_strings = on AS $$
DECLARE
    said text := coalesce(obj_description('submissions'::regclass, 'pg_class'), ''); -- see internal/bounds
    m    jsonb := heddle_checked_message(message, substring(said FROM '--max-body ([0-9]+)')::int8);
BEGIN
    IF strpos(said, ' and links runs') = 0 THEN
        RAISE EXCEPTION 'heddle_post: the engines of this database do not take messages from SQL yet; upgrade all of them, and start one'
            USING ERRCODE = 'object_not_in_prerequisite_state';
    END IF;
    INSERT INTO outbox (lane, body)
    VALUES (hashtextextended(concat(m ->> 'signal', ' to ', coalesce('key ' || coalesce(m ->> 'unique', m #>> '{start,unique}'),
                                                                     lower(m ->> 'workflowId') || '/' || coalesce(m ->> 'path', '1'))), 0),
            convert_to(jsonb_build_object('message', m)::text, 'UTF8'));
END $$;

-- The same for the flow that holds a unique key.
CREATE FUNCTION heddle_post(unique_key text, signal text, value jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM heddle_post(jsonb_build_object('unique', unique_key, 'signal', signal, 'value', value));
END $$;

DO $$
BEGIN
    -- Callers have a search_path of their own.
    EXECUTE format('ALTER FUNCTION heddle_post(jsonb) SET search_path = %I, pg_temp', current_schema());
    EXECUTE format('ALTER FUNCTION heddle_post(text, text, jsonb) SET search_path = %I, pg_temp', current_schema());
END $$;
