-- One mailbox for all runs of a chain, and counts of what mailboxes hold. Takes ACCESS EXCLUSIVE on flows and messages
-- while flows and the unread messages are read once.

-- The unread messages of a flow lie under the id of its run, or else under mailbox. That id begins with ff, so it is in
-- no day that retention drops. It passes from run to run, and only one run has it at a time. A message gets the id of
-- the run back when it is received.
ALTER TABLE flows ADD COLUMN mailbox uuid;
CREATE INDEX flows_by_mailbox ON flows (mailbox) WHERE mailbox IS NOT NULL;

-- start_route to start_opts: the job that the sender has asked for, beside its arguments in start. If they are NULL, an
-- earlier release has stored the message, and the job is a copy of the run that leaves it unread.
-- follows_key: even if it starts no run, the message goes on to the next run of its unique key if this one does not succeed.
ALTER TABLE messages
    ADD COLUMN start_route int4, ADD COLUMN start_priority int2, ADD COLUMN start_attempts int2, ADD COLUMN start_at timestamptz,
    ADD COLUMN start_key text, ADD COLUMN start_opts bytea, ADD COLUMN follows_key bool NOT NULL DEFAULT false;

-- One row for each signal of which a mailbox has unread messages. Triggers keep it, so it is right whichever release leads.
-- starts: how many of them would start a run. oldest: the number of the first one, so that a reader can skip the index
-- entries of those that were received. filling: they take at least half of the room that a signal has (internal/flow).
CREATE TABLE mailboxes (
    workflow_id uuid NOT NULL,
    bytes       int8 NOT NULL,
    oldest      int8 NOT NULL,
    node        int4 NOT NULL,
    messages    int4 NOT NULL,
    starts      int4 NOT NULL,
    filling     bool NOT NULL GENERATED ALWAYS AS (messages >= 5000 OR bytes >= 8388608) STORED,
    signal      text COLLATE "C" NOT NULL,
    PRIMARY KEY (workflow_id, node, signal)
) WITH (fillfactor = 70, autovacuum_vacuum_scale_factor = 0.02);
CREATE INDEX mailboxes_filling ON mailboxes (workflow_id, node) WHERE filling;

INSERT INTO mailboxes (workflow_id, node, signal, messages, bytes, starts, oldest)
SELECT workflow_id, node, signal, count(*), sum(size), count(start), min(number) FROM messages WHERE taken_by IS NULL GROUP BY 1, 2, 3;

-- The id under which the unread messages of a flow lie.
CREATE FUNCTION heddle_mailbox(run uuid, flow int4) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((SELECT f.mailbox FROM flows f WHERE f.workflow_id = run AND f.node = flow), run);
END $$;

-- The run that has the messages which lie under an id.
CREATE FUNCTION heddle_mailbox_run(box uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF box < 'ff000000-0000-0000-0000-000000000000' THEN
        RETURN box;
    END IF;
    RETURN coalesce((SELECT f.workflow_id FROM flows f WHERE f.mailbox = box LIMIT 1), box);
END $$;

-- The function sets its own search_path, so that a statement by hand finds the tables too.
CREATE FUNCTION heddle_count_mail() RETURNS trigger LANGUAGE plpgsql
    SET search_path = pg_catalog SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET jit = off AS $$
BEGIN
    PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true);
    IF TG_OP <> 'DELETE' THEN
        IF EXISTS (SELECT FROM added WHERE taken_by IS NULL) THEN
            INSERT INTO mailboxes AS b (workflow_id, node, signal, messages, bytes, starts, oldest)
            SELECT workflow_id, node, signal, count(*), sum(size), count(start), min(number) FROM added WHERE taken_by IS NULL GROUP BY 1, 2, 3
            ON CONFLICT (workflow_id, node, signal) DO UPDATE
               SET messages = b.messages + excluded.messages, bytes = b.bytes + excluded.bytes, starts = b.starts + excluded.starts,
                   oldest = least(b.oldest, excluded.oldest);
        END IF;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        IF EXISTS (SELECT FROM removed WHERE taken_by IS NULL) THEN
            WITH gone AS (
                SELECT workflow_id, node, signal, count(*) AS messages, sum(size) AS bytes, count(start) AS starts FROM removed WHERE taken_by IS NULL GROUP BY 1, 2, 3
            ), emptied AS (
                DELETE FROM mailboxes b USING gone g
                 WHERE b.workflow_id = ANY(ARRAY[g.workflow_id]) AND b.node = g.node AND b.signal = g.signal AND b.messages <= g.messages
            )
            UPDATE mailboxes b
               SET messages = b.messages - g.messages, bytes = b.bytes - g.bytes, starts = b.starts - g.starts,
                   oldest = coalesce((SELECT m.number FROM messages m
                                       WHERE m.workflow_id = b.workflow_id AND m.node = b.node AND m.taken_by IS NULL
                                         AND (m.signal, m.number) >= (b.signal, b.oldest) AND m.signal <= b.signal
                                       ORDER BY m.signal, m.number LIMIT 1), b.oldest)
              FROM gone g
             WHERE b.workflow_id = ANY(ARRAY[g.workflow_id]) AND b.node = g.node AND b.signal = g.signal AND b.messages > g.messages;
        END IF;
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER count_posted AFTER INSERT ON messages REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION heddle_count_mail();
CREATE TRIGGER count_changed AFTER UPDATE ON messages REFERENCING OLD TABLE AS removed NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION heddle_count_mail();
CREATE TRIGGER count_deleted AFTER DELETE ON messages REFERENCING OLD TABLE AS removed FOR EACH STATEMENT EXECUTE FUNCTION heddle_count_mail();
