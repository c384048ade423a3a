-- Waits for other runs. Their jobs have the route -4, and the table run_waits has their targets.

-- name: InsertRunWaits :exec
INSERT INTO run_waits (workflow_id, node, target, target_node, unique_key, path, reach)
SELECT r.id, r.node, CASE WHEN r.unique_key = '' THEN r.target END, r.target_node, r.unique_key, r.path, r.reach
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@targets::uuid[]) AS target, unnest(@target_nodes::int4[]) AS target_node,
               unnest(@unique_keys::text[]) AS unique_key, unnest(@paths::text[]) AS path, unnest(@reaches::bytea[]) AS reach) r;

-- name: ReopenRunWaits :exec
UPDATE run_waits w SET open = true, life = w.life + 1, due_at = now(), sought_since = NULL
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE w.workflow_id = ANY(ARRAY[r.id]) AND w.node = r.node;

-- name: RemoveRunWaits :exec
DELETE FROM run_waits WHERE workflow_id = ANY(@ids::uuid[]);

-- name: ReadRunWaits :many
-- state is that of the wait's job, or 2 if it has ended. is_being_repaired: an operation is under way, and the wait's run has been
-- retried since that began. An operation that waits for the jobs which it has tried first does not count, since these may need the wait.
-- An operation whose remaining runs take turns counts only if the target is one of them, since the others may need the wait to end.
SELECT w.workflow_id, w.node, w.life, w.open, w.found, coalesce(w.target, '00000000-0000-0000-0000-000000000000')::uuid AS target,
       w.target_node, w.unique_key, w.path, w.reach, w.due_at, w.sought_since, now()::timestamptz AS now,
       coalesce(job.state, StateEnded())::int2 AS state, coalesce(job.run_at < '9999-01-01', false)::bool AS has_limit,
       EXISTS (SELECT FROM operations o
                WHERE o.finished_at IS NULL AND o.changed > coalesce(cardinality(o.tried_ids), 0)
                  AND (o.cursor <> 'in turn' OR EXISTS (SELECT FROM operation_turns t WHERE t.operation_id = o.id AND t.workflow_id = w.target OFFSET 0))
                  AND EXISTS (SELECT FROM audit a WHERE a.workflow_id = r.id AND a.action IN ('retry', 'rerun', 'dismiss', 'skip') AND a.at >= o.created_at OFFSET 0)
               OFFSET 0)::bool AS is_being_repaired
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  LEFT JOIN LATERAL (SELECT j.state, j.run_at FROM jobs j WHERE j.workflow_id = r.id AND j.node = r.node OFFSET 0) job ON true
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.life, i.open, i.found, i.target, i.target_node, i.unique_key, i.path, i.reach, i.due_at, i.sought_since
                       FROM run_waits i WHERE i.workflow_id = r.id AND i.node = r.node OFFSET 0) w;

-- name: UpdateRunWaits :exec
-- It passes over rows that a retry or a delete has changed since they were read, or is changing. A retry makes them due.
WITH locked AS (
    SELECT r.id, r.node, r.open, r.found, r.target, r.due_at, r.sought_since
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@lives::int4[]) AS life, unnest(@opens::bool[]) AS open,
                   unnest(@founds::bool[]) AS found, unnest(@targets::uuid[]) AS target, unnest(@due_ats::timestamptz[]) AS due_at,
                   unnest(@sought_sinces::timestamptz[]) AS sought_since) r
     CROSS JOIN LATERAL (SELECT 1 FROM run_waits i WHERE i.workflow_id = r.id AND i.node = r.node AND i.life = r.life FOR UPDATE SKIP LOCKED) unchanged
)
UPDATE run_waits w
   SET open = l.open, found = l.found, target = nullif(l.target, '00000000-0000-0000-0000-000000000000'), due_at = l.due_at, sought_since = l.sought_since
  FROM locked l WHERE w.workflow_id = ANY(ARRAY[l.id]) AND w.node = l.node;

-- name: SetErrorsWithCodes :exec
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), error = r.error, error_codes = r.error_codes
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@errors::text[]) AS error, unnest(@error_codes::text[]) AS error_codes) r
 WHERE f.workflow_id = ANY(ARRAY[r.id]) AND f.node = r.node;

-- name: NextDueRunWaits :many
SELECT workflow_id, node, (extract(epoch FROM due_at - now()) * 1000000)::int8 AS micros_left
  FROM run_waits WHERE due_at >= coalesce(now() - sqlc.narg(look_back_us)::int8 * interval '1 microsecond', '-infinity') ORDER BY due_at LIMIT @max_rows;

-- name: OpenRunWaits :many
SELECT workflow_id, node FROM run_waits
 WHERE open AND (workflow_id, node) > (@after_id::uuid, @after_node::int4) AND workflow_id <= @last_id::uuid
 ORDER BY workflow_id, node LIMIT @max_rows;

-- name: RunWaitsFor :many
-- Only the index run_waits_target has the order of uuid_send, so the planner cannot choose to walk through all open waits.
SELECT workflow_id, node FROM run_waits
 WHERE open AND target = @target::uuid AND target_node = @target_node AND right(path, 100) = right(@path::text, 100)
   AND (uuid_send(workflow_id), node) > (uuid_send(@after_id::uuid), @after_node::int4)
 ORDER BY uuid_send(workflow_id), node LIMIT @max_rows;

-- name: ReadTargets :many
-- How some targets stand, in their order. One statement reads all, so a job that ends or is retried meanwhile is seen once.
-- anchor is the id under which waits for the target are stored, and live is the run that decides. node is -1 if the path leads nowhere.
-- A row counts only if live is between first and last.
-- A submission in the inbox replaces a refusal.
-- A run that stands for a job which has skipped itself counts as skipped, although its graph has succeeded.
WITH up AS (SELECT) -- sqlc accepts the nested query of this name only if it is also declared here
SELECT c.anchor, c.live, n.node,
       (w.state IS NOT NULL OR lone.state IS NOT NULL)::bool AS is_stored,
       (CASE WHEN w.state IS NULL AND coalesce(lone.flags, FlagRefused()) & FlagRefused() <> 0
             THEN EXISTS (SELECT FROM submissions s WHERE s.workflow_id = c.live OFFSET 0) OR EXISTS (SELECT FROM unique_keys k WHERE k.next_id = c.live OFFSET 0)
             ELSE false END)::bool AS is_coming,
       coalesce(w.state = StateEnded(), lone.state = StateEnded(), false)::bool AS run_has_ended,
       (n.node = 0 OR b.outcome IS NOT NULL OR f.outcome IS NOT NULL
        OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = c.live AND j.node = n.node OFFSET 0))::bool AS has_node,
       coalesce(CASE WHEN n.node = 0 AND w.outcome = OutcomeSucceeded() AND f.flags & FlagSelfSkipped() <> 0 THEN f.outcome WHEN n.node = 0 THEN w.outcome END, b.outcome, f.outcome, OutcomeNone())::int2 AS outcome,
       coalesce(f.outcome, OutcomeNone())::int2 AS job_outcome,
       coalesce(f.error, '')::text AS error, coalesce(f.error_codes, '')::text AS error_codes,
       coalesce(octet_length(p.body), octet_length(f.result), 0)::int4 AS result_size,
       (CASE WHEN @with_results::bool THEN coalesce(p.body, f.result) END)::bytea AS result
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@unique_keys::text[]) AS unique_key,
               unnest(@nodes::int4[]) AS node, unnest(@paths::text[]) AS path) r
 CROSS JOIN LATERAL (SELECT coalesce(heddle_named_run(r.id, r.unique_key), r.id)::uuid AS run, (r.path = '' AND r.node <= 1)::bool AS follows OFFSET 0) named
 CROSS JOIN LATERAL (SELECT (CASE WHEN named.follows THEN heddle_first_run(named.run) ELSE named.run END)::uuid AS anchor,
                            (CASE WHEN named.follows THEN heddle_last_run(named.run) ELSE named.run END)::uuid AS live OFFSET 0) c
 CROSS JOIN LATERAL (SELECT (CASE WHEN r.path = '' THEN r.node ELSE coalesce(heddle_node_at(c.live, r.path), -1) END)::int4 AS node OFFSET 0) n
  LEFT JOIN LATERAL (SELECT i.state, CASE WHEN i.state = StateEnded() THEN i.outcome ELSE OutcomeNone() END AS outcome, i.digest FROM workflows i WHERE i.id = c.live OFFSET 0) w ON true
  LEFT JOIN LATERAL (SELECT j.state, coalesce(j.flags, 0) AS flags FROM jobs j WHERE w.state IS NULL AND j.workflow_id = c.live AND j.node = 1
                     UNION ALL
                     SELECT StateEnded()::int2, coalesce(e.flags, 0) FROM finished_jobs e WHERE w.state IS NULL AND e.workflow_id = c.live AND e.node = 1
                        AND e.workflow_id BETWEEN @first::uuid AND @last::uuid AND e.batch IS NULL
                     LIMIT 1) lone ON true
  LEFT JOIN LATERAL (SELECT CASE WHEN i.state = StateEnded() THEN i.outcome ELSE OutcomeNone() END AS outcome FROM batches i WHERE i.workflow_id = c.live AND i.node = n.node OFFSET 0) b ON true
 CROSS JOIN LATERAL (SELECT (CASE WHEN n.node <> 0 THEN n.node WHEN w.digest IS NULL THEN 1
                                  WHEN w.state = StateEnded() AND heddle_is_job_after_run(c.live) -- if its job was skipped, the wait says why
                                  THEN (SELECT CASE WHEN e.outcome = OutcomeSkipped() AND coalesce(e.flags, 0) & FlagSelfSkipped() = 0 THEN 2 ELSE 1 END FROM finished_jobs e WHERE e.workflow_id = c.live AND e.node = 1
                                           AND e.workflow_id BETWEEN @first::uuid AND @last::uuid)
                                  WHEN w.outcome = OutcomeFailed() AND @with_results::bool -- the first failure that is not a call, and whose batches have all failed
                                  THEN (SELECT e.node FROM finished_jobs e
                                         WHERE e.workflow_id = c.live AND e.node <= 10000 AND e.outcome + 0 = OutcomeFailed()
                                           AND e.workflow_id BETWEEN @first::uuid AND @last::uuid
                                           AND EXISTS (WITH RECURSIVE up AS (
                                                           SELECT e.batch AS holder
                                                           UNION ALL
                                                           SELECT o.parent FROM up CROSS JOIN LATERAL (
                                                               SELECT i.parent, i.outcome FROM batches i WHERE i.workflow_id = c.live AND i.node = up.holder LIMIT 1) o
                                                            WHERE o.outcome = OutcomeFailed())
                                                       SELECT FROM up WHERE up.holder = 0)
                                         ORDER BY e.node LIMIT 1)
                             END)::int4 AS node OFFSET 0) job
  LEFT JOIN LATERAL (SELECT e.outcome, e.error, e.error_codes, e.result, e.flags FROM finished_jobs e WHERE e.workflow_id = c.live AND e.node = job.node
                        AND e.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0) f ON true
  LEFT JOIN LATERAL (SELECT i.body FROM payloads i WHERE f.flags & FlagResultInPayloads() <> 0 AND i.workflow_id = c.live AND i.node = job.node AND i.slot = 1
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0) p ON true
 ORDER BY r.ord;

-- name: IsJobAfterRun :one
SELECT heddle_is_job_after_run(@id::uuid)::bool;

-- name: WaitersOf :many
-- The open waits for a run, for its nodes, and for the flow that it is a run of.
SELECT w.workflow_id, w.node, w.target_node, w.unique_key, w.path, j.state, coalesce(j.name, '')::text AS name,
       coalesce((SELECT o.name FROM workflows o WHERE o.id = w.workflow_id), '')::text AS workflow
  FROM run_waits w CROSS JOIN LATERAL (SELECT i.state, i.name FROM jobs i WHERE i.workflow_id = w.workflow_id AND i.node = w.node OFFSET 0) j
 WHERE w.open AND w.target = ANY(ARRAY[@id::uuid, (SELECT heddle_first_run(@id::uuid))])
   AND (w.target = @id::uuid OR w.path = '' AND w.target_node <= 1) AND (w.found OR w.reach IS NULL)
 LIMIT @max_rows;

-- name: WaitsForTargets :many
-- The waits for some targets, and whether their runs have failed or were cancelled. A finished wait stays open until the leader
-- has noticed it. target_node is -1 if the path leads nowhere.
SELECT w.workflow_id, w.node, t.id::uuid AS target,
       coalesce(CASE WHEN w.path = '' THEN w.target_node WHEN r.id IS NOT NULL THEN heddle_node_at(t.id, w.path) END, -1)::int4 AS target_node,
       (r.id IS NOT NULL)::bool AS is_unsuccessful
  FROM unnest(@targets::uuid[]) t (id)
 CROSS JOIN LATERAL ((SELECT i.workflow_id, i.node, i.target_node, i.path FROM run_waits i WHERE NOT i.open AND i.target = t.id LIMIT @max_rows::int4)
                     UNION ALL
                     (SELECT i.workflow_id, i.node, i.target_node, i.path FROM run_waits i WHERE i.open AND i.target = t.id
                       ORDER BY i.target_node LIMIT @max_rows::int4)) w
  LEFT JOIN LATERAL (SELECT i.id FROM workflows i
                      WHERE i.id = w.workflow_id AND i.state + 0 = StateEnded() AND i.outcome + 0 IN (OutcomeFailed(), OutcomeCancelled()) OFFSET 0) r ON true
 LIMIT @max_rows::int4;

-- name: RunsOfFailedWaits :many
-- The runs of those waits that have failed, or that their targets have cancelled. A wait that a person cancelled has no error.
SELECT r.id::uuid FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.outcome, i.error FROM finished_jobs i
                      WHERE i.workflow_id = r.id AND i.node = r.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0) f
 WHERE f.outcome IN (OutcomeFailed(), OutcomeCancelled()) AND f.error IS NOT NULL;

-- name: ReleasedRunWaitsIn :many
SELECT w.node FROM run_waits w
 WHERE w.open AND w.workflow_id = @id AND EXISTS (SELECT FROM jobs j WHERE j.workflow_id = w.workflow_id AND j.node = w.node AND j.state + 0 = StateReleased() OFFSET 0)
 ORDER BY w.node LIMIT @max_rows;

-- name: IsBlocked :one
-- A parked flow is blocked too, but has begun.
SELECT (EXISTS (SELECT FROM jobs j WHERE j.workflow_id = @id AND j.node = @node AND j.state + 0 = StateBlocked() AND coalesce(j.flags, 0) & FlagParked() = 0)
     OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = @id AND b.node = @node AND b.state = StateBlocked()))::bool;

-- name: ProgressOfTargetSchedules :many
-- Those of some pairs of a waiting run and its target in which schedules have started both, with the schedule of the target. ord counts from 1.
-- ran is that schedule's newest time up to own_time that has started or joined a run with the key. Of several missed times, lost_time is the last one up to own_time.
SELECT r.ord::int4 AS ord, own.fire_at AS own_time, mine.spec AS own_spec, mine.created_at AS own_created_at,
       s.id AS schedule, s.spec, s.created_at, s.changed_at, s.decided_to, (s.paused_at IS NOT NULL)::bool AS is_paused,
       ran.fire_at::timestamptz AS ran_time, coalesce(ran.times = 0, false)::bool AS ran_by_trigger, coalesce(heddle_last_run(ran.run), r.target)::uuid AS ran_run,
       (SELECT max(f.fire_at) FROM schedule_fires f WHERE f.schedule = s.id AND f.fate = FateWaiting() AND f.fire_at <= own.fire_at)::timestamptz AS waiting_time,
       (SELECT max(least(f.fire_at, own.fire_at)) FROM schedule_fires f
         WHERE f.schedule = s.id AND f.fate IN (FateSkipped(), FateMissed(), FateFailed()) AND f.fire_at > coalesce(ran.fire_at, '-infinity')
           AND coalesce(f.since, f.fire_at) <= own.fire_at)::timestamptz AS lost_time
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@targets::uuid[]) AS target, unnest(@unique_keys::text[]) AS unique_key) r
 CROSS JOIN LATERAL (SELECT f.schedule, f.fire_at FROM schedule_fires f WHERE f.run = r.id AND f.fate = FateStarted() LIMIT 1) own
 CROSS JOIN LATERAL (SELECT f.schedule FROM schedule_fires f WHERE f.run = r.target AND f.fate = FateStarted() LIMIT 1) other
  JOIN schedules s ON s.id = other.schedule
  LEFT JOIN schedules mine ON mine.id = own.schedule
  LEFT JOIN LATERAL (SELECT f.fire_at, f.times, f.run FROM schedule_fires f
                      WHERE f.schedule = s.id AND f.fate IN (FateStarted(), FateJoined()) AND f.fire_at <= own.fire_at
                        AND (f.run = r.target OR EXISTS (SELECT FROM keyed d WHERE d.workflow_id = ANY(ARRAY[f.run, heddle_first_run(f.run)])
                                                            AND d.key = r.unique_key COLLATE "C" OFFSET 0))
                      ORDER BY f.fire_at DESC LIMIT 1) ran ON true;

-- name: StandInRuns :many
-- For each of some waits, the newest run with the key that may stand in after own_time. A wait that has none has no row. ord counts from 1.
-- That is a triggered run, the run of run_on_create if the schedules were put together, or the run for a time before limit_time.
-- Since limit_time comes from today's expression, a time from before the schedule's last change counts only if another one up to limit_time has a fate.
SELECT r.ord::int4 AS ord, heddle_last_run(later.run)::uuid AS run
  FROM (SELECT generate_subscripts(@schedules::int8[], 1) AS ord, unnest(@schedules::int8[]) AS schedule, unnest(@unique_keys::text[]) AS unique_key,
               unnest(@own_times::timestamptz[]) AS own_time, unnest(@limit_times::timestamptz[]) AS limit_time) r
  JOIN schedules s ON s.id = r.schedule
 CROSS JOIN LATERAL (SELECT f.run FROM schedule_fires f
                      WHERE f.schedule = s.id AND f.fate IN (FateStarted(), FateJoined()) AND f.fire_at > r.own_time
                        AND (f.times = 0
                             OR f.filled = 0 AND f.fire_at = date_trunc('second', s.created_at) AND f.fire_at <= r.own_time + interval '1 minute'
                             OR f.fire_at < r.limit_time AND (f.fire_at > s.changed_at OR EXISTS (
                                 SELECT FROM schedule_fires n
                                  WHERE n.schedule = s.id AND n.times > 0 AND n.fire_at > f.fire_at AND coalesce(n.since, n.fire_at) <= r.limit_time)))
                        AND EXISTS (SELECT FROM keyed d WHERE d.workflow_id = ANY(ARRAY[f.run, heddle_first_run(f.run)])
                                       AND d.key = r.unique_key COLLATE "C" OFFSET 0)
                      ORDER BY f.fire_at DESC LIMIT 1) later;

-- name: EndlessRunWaits :many
-- The open waits that only their targets can end: they are released and have no limit. If one is a call, its flow waits for
-- nothing else. target is the live run. A wait is omitted if that run has no open wait, since it cannot be in a circle then.
-- The claims and keepers of locks also listen for messages. But those come only from the flows that they are waiting for, so
-- their one wait counts too, once no such message can be on its way.
WITH waiting_runs AS (
    SELECT r.id, unnest(ARRAY[r.id, (SELECT nullif(x.origin, r.id) FROM flows x WHERE x.workflow_id = r.id AND x.node = 1)]) AS anchor
      FROM (SELECT DISTINCT i.workflow_id AS id FROM run_waits i WHERE i.open) r
)
SELECT w.workflow_id, w.node, w.live::uuid AS target
  FROM (SELECT i.workflow_id, i.node, t.id AS live FROM run_waits i JOIN waiting_runs t ON t.anchor = i.target WHERE i.open AND i.found OFFSET 0) w
 CROSS JOIN LATERAL (SELECT i.state, i.run_at, i.flags, i.batch FROM jobs i WHERE i.workflow_id = w.workflow_id AND i.node = w.node OFFSET 0) j
 WHERE j.state = StateReleased() AND j.run_at >= '9999-01-01'
   AND (coalesce(j.flags, 0) & FlagCall() = 0 OR EXISTS (
        SELECT FROM jobs f WHERE f.workflow_id = w.workflow_id AND f.node = j.batch AND f.state + 0 = StateBlocked() AND f.expires_at IS NULL
           AND (f.need = w.node AND coalesce(length(f.listens), 0) = 0
                OR f.members = 1 AND f.stand_since < now() - interval '1 minute'
                   AND f.route IN (SELECT r.id FROM routes r WHERE r.kind IN ('flow:sdklock.acquire', 'flow:sdklock.keeper')))
        OFFSET 0))
 ORDER BY w.workflow_id, w.node;

-- name: RunsCancelledByFailedTargets :many
-- Those of some runs with a wait that was cancelled because the other run failed, and so skipped the awaited node.
-- That run may have been repaired since. A wait that a person cancelled has no error.
SELECT r.id::uuid FROM unnest(@ids::uuid[]) r (id)
 WHERE EXISTS (
    SELECT FROM (SELECT i.node, i.target FROM run_waits i WHERE i.workflow_id = r.id LIMIT @max_waits::int4) w
     CROSS JOIN LATERAL (SELECT i.finished_at FROM finished_jobs i
                          WHERE i.workflow_id = r.id AND i.node = w.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
                            AND i.outcome + 0 = OutcomeCancelled() AND i.error IS NOT NULL LIMIT 1) f
     WHERE EXISTS (SELECT FROM workflows t WHERE t.id = w.target AND t.outcome + 0 = OutcomeFailed() OFFSET 0)
        OR EXISTS (SELECT FROM audit a WHERE a.workflow_id = w.target AND a.action IN ('retry', 'rerun', 'dismiss', 'skip') AND a.at > f.finished_at OFFSET 0)
    OFFSET 0);
