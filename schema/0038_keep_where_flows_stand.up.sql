-- Where open flows stand. Takes ACCESS EXCLUSIVE on jobs while the table is read once.

-- Only flows use these. stand_call: the name of the call, without its number. stand_since: when it was made.
-- stand_for: a heddle.v1.WaitingFor, which counts while the flow is parked. stand_undoing: the flow is undoing its work.
-- stand_turn, stand_writes: the turn and the writes of the row for which all that holds. An engine of an earlier
-- release moves a flow on without them, and so does a round between two reports.
ALTER TABLE jobs
    ADD COLUMN stand_since timestamptz, ADD COLUMN stand_turn int4, ADD COLUMN stand_writes int4,
    ADD COLUMN stand_for int2, ADD COLUMN stand_undoing bool, ADD COLUMN stand_call text COLLATE "C";

-- Flows that stand at one call for one reason form a group. Its name is the digit of a heddle.v1.WaitingFor, then
-- "t" or "f" for whether they are undoing their work, and then the call. It is "0" while that has to be worked out.
CREATE FUNCTION heddle_stand_group(state int2, flags int4, stuck bool, known bool, waits int2, undoing bool, call text)
RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN state = 0 AND flags & 8192 = 0 THEN '3f'
                WHEN known THEN CASE WHEN stuck AND flags & 32 = 0 THEN '8' WHEN state = 1 THEN '4' WHEN flags & 32 <> 0 THEN '3' ELSE waits::text END
                                || CASE WHEN undoing THEN 't' ELSE 'f' END || call
                ELSE '0' END
$$;

-- Has the flows that are parked, blocked or failing. The others are in the index of ready jobs. It leaves out the
-- column writes, so that a step can be stored without new entries in the indexes.
CREATE INDEX jobs_standing ON jobs (
    route,
    (heddle_stand_group(state, flags, stuck_at IS NOT NULL, stand_turn = turn, stand_for, stand_undoing, stand_call) COLLATE "C"),
    stand_since
) WHERE flags & 4096 <> 0 AND (state = 0 OR attempt > 0);

-- Where each open flow stands now. Counts, filters and pages all read this, so they agree.
-- failing_node: a job that has failed and will be tried again, in the call that the flow is waiting for.
CREATE VIEW standings AS
SELECT j.workflow_id, j.node, j.route, j.state, j.attempt, j.flags, j.listens, j.stand_since,
       (heddle_stand_group(j.state, j.flags, j.stuck_at IS NOT NULL, j.stand_turn = j.turn, j.stand_for, j.stand_undoing, j.stand_call) COLLATE "C")::text AS stand_group,
       (CASE WHEN k.known THEN j.stand_call ELSE '' END)::text AS call,
       coalesce(k.begun AND j.stand_turn = j.turn AND j.stand_undoing, false)::bool AS undoing,
       (CASE WHEN k.known THEN j.stand_since WHEN j.state = 1 AND j.run_at <= now() THEN j.run_at END)::timestamptz AS since,
       (CASE WHEN NOT k.begun THEN 3
             WHEN j.stuck_at IS NOT NULL AND j.flags & 32 = 0 THEN 8
             WHEN j.state = 1 THEN CASE WHEN j.attempt > 0 THEN 4 WHEN j.run_at > now() THEN 2 ELSE 7 END
             WHEN j.flags & 32 <> 0 THEN 3
             WHEN failing.node IS NOT NULL THEN 4
             WHEN k.known THEN j.stand_for
             WHEN j.need IS NOT NULL THEN 3
             WHEN j.listens <> '' THEN 1
             ELSE 2 END)::int2 AS waiting_for,
       coalesce(failing.node, 0)::int4 AS failing_node
  FROM jobs j
 CROSS JOIN LATERAL (
       SELECT j.state = 1 OR j.flags & 8192 <> 0 AS begun,
              coalesce((j.state = 1 OR j.flags & 8192 <> 0) AND j.stand_turn = j.turn AND j.stand_writes = coalesce(j.writes, 0), false) AS known) k
  LEFT JOIN LATERAL (
       SELECT c.node FROM jobs c
        WHERE j.flags & (8192 | 32) = 8192 AND j.need > 0 AND (j.stand_for = 3 OR NOT k.known)
          AND c.workflow_id = j.workflow_id AND c.state = 1 AND c.attempt > 0
          AND c.node BETWEEN j.need AND coalesce((SELECT b.hi FROM batches b WHERE b.workflow_id = j.workflow_id AND b.node = j.need), j.need)
        ORDER BY c.node LIMIT 1) failing ON true
 WHERE j.flags & 4096 <> 0;
