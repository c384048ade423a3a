-- Flows: jobs whose handlers make calls, and wait for them without a worker. Takes ACCESS EXCLUSIVE on jobs for a moment.

-- Only flows use these. writes: how often their rounds have stored something. members: their calls with a node
-- that has not ended; such nodes have the flow as their batch. listens: the signals that wake a parked flow, each followed by a zero byte.
-- A parked flow has the state 0, the node that it waits for in need, and its timer in expires_at.
ALTER TABLE jobs ADD COLUMN writes int4, ADD COLUMN members int4, ADD COLUMN listens bytea;

-- What flows have asked for. child: the node of the call, if it has one. body: a heddle.v1.Call.
CREATE TABLE calls (
    workflow_id uuid NOT NULL,
    node        int4 NOT NULL,
    place       int4 NOT NULL,
    child       int4,
    body        bytea NOT NULL,
    PRIMARY KEY (workflow_id, node, place)
);

-- More about a flow, if there is any. era: how often it has forgotten calls. origin: the first of the runs that Again
-- has started one from the other; continued_by: the next one. unreached: places of calls that its code no longer makes.
-- args: those of the last Again of a flow that begins anew in its place.
CREATE TABLE flows (
    workflow_id  uuid NOT NULL,
    origin       uuid,
    continued_by uuid,
    node         int4 NOT NULL,
    era          int4 NOT NULL DEFAULT 0,
    unreached    int4[],
    published    bytea,
    args         bytea,
    PRIMARY KEY (workflow_id, node)
) WITH (fillfactor = 70);

-- The mailboxes of flows. A number is drawn under the lock of its flow, so numbers are in the order of the commits.
-- scope: within which an id counts once. taken_by: the place of the call that has received it; -1: a call before Again.
-- start: the arguments of the run that it starts if it is unread at the end. rejected: reply is why.
CREATE TABLE messages (
    workflow_id uuid NOT NULL,
    number      int8 GENERATED ALWAYS AS IDENTITY,
    sent_at     timestamptz NOT NULL DEFAULT clock_timestamp(),
    node        int4 NOT NULL,
    taken_by    int4,
    size        int4 NOT NULL,
    rejected    bool NOT NULL DEFAULT false,
    signal      text COLLATE "C" NOT NULL,
    scope       text COLLATE "C" NOT NULL,
    id          text COLLATE "C" NOT NULL,
    sent_by     text NOT NULL,
    body        bytea NOT NULL,
    start       bytea,
    reply       bytea,
    PRIMARY KEY (workflow_id, node, number)
);
CREATE UNIQUE INDEX messages_once ON messages (scope, signal, id);
CREATE INDEX messages_unread ON messages (workflow_id, node, signal, number) INCLUDE (size) WHERE taken_by IS NULL;

-- The last of the runs that Again has started one from the other.
CREATE FUNCTION heddle_last_run(run uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    later uuid;
BEGIN
    LOOP
        SELECT f.continued_by INTO later FROM flows f WHERE f.workflow_id = run AND f.node = 1;
        EXIT WHEN later IS NULL;
        run := later;
    END LOOP;
    RETURN run;
END $$;

-- As before, and a flow that was submitted alone is leaving while it is stopping.
CREATE OR REPLACE FUNCTION heddle_leaving(holder uuid, expires timestamptz, followed bool) RETURNS bool LANGUAGE plpgsql STABLE AS $$
DECLARE
    loses bool := followed OR expires IS NULL OR expires <= now();
BEGIN
    IF EXISTS (SELECT FROM workflows w WHERE w.id = holder AND w.state <> 2 AND w.flags & 32 <> 0)
       OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = holder AND j.node = 1 AND j.flags & (32 | 16384) <> 0
                     AND (j.batch IS NULL OR EXISTS (SELECT FROM workflows w WHERE w.id = holder AND w.flags & 4096 <> 0))) THEN
        RETURN loses OR EXISTS (SELECT FROM keyed d WHERE d.workflow_id = holder AND d.held_until IS NOT NULL);
    END IF;
    RETURN loses AND EXISTS (SELECT FROM done_jobs d JOIN jobs j ON j.workflow_id = holder AND j.node = 1 AND j.batch IS NULL
                              WHERE d.workflow_id = holder AND d.node = 1 AND d.life = coalesce(j.life, 0));
END $$;
