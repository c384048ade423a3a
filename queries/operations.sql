-- Things done to many jobs.

-- name: AddOperation :exec
INSERT INTO operations (id, created_at, seen, total, more, request, author, finished_at)
VALUES (@id, @created_at, @seen, @total, @more, @request, @author, CASE WHEN @empty::bool THEN @created_at::timestamptz END)
ON CONFLICT (id) DO NOTHING;

-- name: Moment :one
-- The time, and the transactions that are seen at it.
SELECT now()::timestamptz AS at, pg_current_snapshot()::text AS seen;

-- name: GetOperation :many
SELECT * FROM operations WHERE id = @id;

-- name: ListOperations :many
-- Newest first. An empty author matches all.
SELECT * FROM operations WHERE id < @before AND (@author::text = '' OR author = @author) ORDER BY id DESC LIMIT @max_rows;

-- name: ListRunningOperations :many
SELECT * FROM operations WHERE finished_at IS NULL AND id < @before AND (@author::text = '' OR author = @author) ORDER BY id DESC LIMIT @max_rows;

-- name: OldestOperations :many
-- Without those that wait for the jobs they have tried first. A job that is blocked may wait for one of the others,
-- unless it is a parked flow or only waits for a place in its batch. A queued job may wait for the end of the
-- trial, so it counts only while the run has a ready job or a cascade. Also without those whose remaining jobs wait for their turn.
SELECT o.* FROM operations o
 WHERE o.finished_at IS NULL
   AND (o.stop OR o.changed > coalesce(cardinality(o.tried_ids), 0) OR NOT EXISTS (
        SELECT FROM (SELECT unnest(o.tried_ids) AS id, unnest(o.tried_nodes) AS node) r
         CROSS JOIN LATERAL (SELECT j.state, j.flags FROM jobs j WHERE j.workflow_id = r.id AND j.node = r.node LIMIT 1) x
         WHERE x.state = StateReleased() OR x.flags & FlagParked() <> 0
            OR x.flags & FlagQueued() <> 0 AND (EXISTS (SELECT FROM cascades c WHERE c.workflow_id = r.id OFFSET 0)
                                                OR EXISTS (SELECT FROM jobs i WHERE i.workflow_id = r.id AND i.state + 0 = StateReleased() OFFSET 0))))
   AND (o.stop OR o.cursor <> 'in turn' OR EXISTS (SELECT FROM operation_turns t WHERE t.operation_id = o.id AND t.schedule = 0 OFFSET 0)
               OR EXISTS (SELECT FROM due_turns t WHERE t.operation_id = o.id OFFSET 0))
 ORDER BY o.id LIMIT @max_rows;

-- name: TrialsInRun :many
-- The bulk retries that are trying jobs of a run, and have not started on the rest of their selections.
SELECT o.id FROM operations o WHERE o.finished_at IS NULL AND @id::uuid = ANY(o.tried_ids) AND o.changed <= cardinality(o.tried_ids) ORDER BY o.id;

-- name: NoteTried :exec
UPDATE operations SET tried_ids = tried_ids || @ids::uuid[], tried_nodes = tried_nodes || @nodes::int4[] WHERE id = @id;

-- name: NoteRefused :exec
UPDATE operations SET refused_runs = (refused_runs || @runs::uuid[])[1:10000], refusal_causes = (refusal_causes || @causes::int2[])[1:10000] WHERE id = @id;

-- name: NoteSkipped :exec
UPDATE operations SET skipped = (skipped || @jobs::text[])[1:10000] WHERE id = @id;

-- name: FailedAmong :many
SELECT f.workflow_id, f.node, coalesce(f.error, 'it was cancelled')::text AS error
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.outcome, i.error FROM finished_jobs i WHERE i.workflow_id = r.id AND i.node = r.node
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid LIMIT 1) f
 WHERE f.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0 ORDER BY 1, 2;

-- name: FailTrial :exec
UPDATE operations SET stop = true, error = @why::text WHERE id = @id AND finished_at IS NULL;

-- name: StopOperation :execrows
UPDATE operations SET stop = true, stopped_by = coalesce(stopped_by, @author) WHERE id = @id AND finished_at IS NULL;

-- name: AdvanceOperation :exec
-- The first fault is kept. After its last page, an operation goes on with the jobs that wait for their turn; see model.InTurnCursor.
UPDATE operations o
   SET done = done + @looked_at, changed = changed + @changed, passed_over = passed_over + @passed_over, failed = failed + @failed,
       error = coalesce(error, nullif(@fault::text, '')), cursor = CASE WHEN @finished::bool THEN 'in turn' ELSE @cursor::text END,
       finished_at = CASE WHEN @finished::bool AND NOT EXISTS (SELECT FROM operation_turns t WHERE t.operation_id = @id) THEN now() END
 WHERE o.id = @id;

-- name: AddTurns :exec
INSERT INTO operation_turns (operation_id, schedule, fire_at, workflow_id, node)
SELECT @operation_id, unnest(@schedules::int8[]), unnest(@fire_ats::timestamptz[]), unnest(@ids::uuid[]), unnest(@nodes::int4[])
ON CONFLICT DO NOTHING;

-- name: MoveRunsBehind :exec
-- Gives all stored jobs of a run the position behind, if one of them has it.
WITH moved AS (
    DELETE FROM operation_turns t
     USING (SELECT DISTINCT i.workflow_id FROM operation_turns i WHERE i.operation_id = @operation_id AND i.schedule = 0 AND i.fire_at = @behind) r
     WHERE t.operation_id = @operation_id AND t.schedule = 0 AND t.fire_at = @ahead AND t.workflow_id = r.workflow_id
    RETURNING t.workflow_id, t.node
)
INSERT INTO operation_turns (operation_id, schedule, fire_at, workflow_id, node)
SELECT @operation_id, 0, @behind, m.workflow_id, m.node FROM moved m;

-- name: HasStoredSelection :one
SELECT EXISTS (SELECT FROM operation_turns t WHERE t.operation_id = @operation_id AND t.schedule = 0);

-- name: DueTurns :many
-- The runs of the next max_rows stored jobs, each with all its jobs. When none are left, the scheduled runs whose turn has come.
WITH stored AS (
    SELECT i.schedule, i.fire_at, i.workflow_id FROM operation_turns i
     WHERE i.operation_id = @operation_id AND i.schedule = 0 ORDER BY i.fire_at, i.workflow_id LIMIT @max_rows
)
SELECT t.schedule, t.fire_at, t.workflow_id,
       ARRAY(SELECT i.node FROM operation_turns i
              WHERE i.operation_id = @operation_id AND i.schedule = t.schedule AND i.fire_at = t.fire_at AND i.workflow_id = t.workflow_id ORDER BY i.node)::int4[] AS nodes
  FROM (SELECT s.schedule, s.fire_at, s.workflow_id FROM stored s
        UNION
        SELECT d.schedule, d.fire_at, d.workflow_id FROM due_turns d WHERE d.operation_id = @operation_id AND NOT EXISTS (SELECT FROM stored)) t
 ORDER BY t.fire_at, t.workflow_id LIMIT @max_rows;

-- name: RemoveAllTurns :exec
DELETE FROM operation_turns WHERE operation_id = @operation_id;

-- name: RemoveTurns :exec
DELETE FROM operation_turns t
 USING (SELECT unnest(@schedules::int8[]) AS schedule, unnest(@fire_ats::timestamptz[]) AS fire_at, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE t.operation_id = ANY(ARRAY[@operation_id::uuid]) AND t.schedule = r.schedule AND t.fire_at = r.fire_at AND t.workflow_id = r.id AND t.node = r.node;

-- name: RemoveOperations :exec
DELETE FROM operations WHERE finished_at < @cutoff;

-- name: EndedThen :many
-- Which of these ended jobs had ended so before a snapshot.
SELECT (r.ord)::int4 AS ord
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = r.node AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
                        AND heddle_seen(f.entered, f.xmin, CAST(@seen::text AS pg_snapshot)) LIMIT 1) ended;

-- name: OpenThen :many
-- These open jobs, as far as they were there before a snapshot: whether they have
-- changed since, were released since, and the first start of an attempt that
-- has ended since. The last two are read only for a changed job. Of batches nothing but times is known. error is that of
-- the last attempt before the snapshot, if that one failed.
SELECT (r.ord)::int4 AS ord, j.changed::bool AS changed,
       (j.changed AND (EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = j.released_by
                   AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND NOT heddle_seen(f.entered, f.xmin, CAST(@seen::text AS pg_snapshot)))
     OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = r.id AND b.node = j.released_by AND b.finished_at > @at::timestamptz)
     OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = r.id AND b.node = j.batch AND b.started_at > @at::timestamptz)))::bool AS released,
       (SELECT min(COALESCE(a.started_at, a.finished_at)) FROM attempts a
         WHERE j.changed AND a.workflow_id = r.id AND a.node = r.node
           AND a.workflow_id BETWEEN @first::uuid AND @last::uuid AND NOT heddle_seen(NULL, a.xmin, CAST(@seen::text AS pg_snapshot)))::timestamptz AS attempted,
       COALESCE((SELECT CASE WHEN a.how IN (1, 2, 5) THEN a.error END FROM attempts a
         WHERE @with_error::bool AND a.workflow_id = r.id AND a.node = r.node
           AND a.workflow_id BETWEEN @first::uuid AND @last::uuid AND heddle_seen(NULL, a.xmin, CAST(@seen::text AS pg_snapshot))
         ORDER BY a.turn DESC LIMIT 1), '')::text AS error
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.released_by, i.batch,
                            CASE WHEN heddle_seen(NULL, i.xmin, CAST(@seen::text AS pg_snapshot)) THEN false
                                 WHEN heddle_seen(i.entered, i.xmin, CAST(@seen::text AS pg_snapshot)) THEN true END AS changed
                       FROM jobs i WHERE i.workflow_id = ANY(ARRAY[r.id]) AND i.node = r.node OFFSET 0) j
 WHERE j.changed IS NOT NULL;

-- Makes released jobs due. A wait in the queue begins anew; a deadline that
-- counts from the planned start counts from now, and never ends later (T3). The
-- turn rises, so that nobody takes the row of before for this one. Signals and decisions are not a
-- matter of time.
-- name: RunJobsNow :many
UPDATE jobs j
   SET entered = coalesce(j.entered, j.xmin), run_at = now(), turn = j.turn + 1, stand_turn = CASE WHEN j.stand_turn = j.turn THEN j.turn + 1 END,
       deadline_at = CASE WHEN r.deadline > 0 THEN least(j.deadline_at, now() + r.deadline * interval '1 microsecond') ELSE j.deadline_at END,
       expires_at = least(CASE WHEN r.wait > 0 THEN now() + r.wait * interval '1 microsecond' END,
                          CASE WHEN r.deadline > 0 THEN least(j.deadline_at, now() + r.deadline * interval '1 microsecond') ELSE j.deadline_at END)
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@waits::int8[]) AS wait, unnest(@deadlines::int8[]) AS deadline) r
 WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node AND j.state + 0 = StateReleased() AND j.run_at > now() AND j.route NOT IN (-1, -3, -4)
RETURNING 0::int4 AS ord, j.workflow_id, j.node, j.route, j.key, j.priority, j.run_at, j.expires_at, j.deadline_at, j.turn, j.attempt,
          j.losses, j.max_attempts, j.batch, j.flags, j.name, j.args, j.opts;

-- What was done to nodes of one or many workflows.
-- name: AddAudits :exec
INSERT INTO audit (workflow_id, node, action, note, author)
SELECT r.id, r.node, @action, nullif(@note::text, ''), nullif(@author::text, '')
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r;

-- name: CleanupContainers :many
-- Which of these batches and open flows are marked as cleanup, or lie in one that is. The walk ends before the node top.
WITH RECURSIVE up AS (
    SELECT r.id, r.node AS asked, r.node AS next, false AS cleanup
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
    UNION ALL
    SELECT up.id, up.asked, c.parent, c.flags & FlagCleanup() <> 0
      FROM up CROSS JOIN LATERAL (
        SELECT b.parent, b.flags FROM batches b WHERE b.workflow_id = up.id AND b.node = up.next
        UNION ALL
        SELECT j.batch, coalesce(j.flags, 0) FROM jobs j WHERE j.workflow_id = ANY(ARRAY[up.id]) AND j.node = up.next
        LIMIT 1) c
     WHERE NOT up.cleanup AND up.next > 0 AND up.next <> @top::int4
)
SELECT (up.id)::uuid AS id, (up.asked)::int4 AS node FROM up WHERE up.cleanup;

-- name: EndedWorkflowSizes :many
-- Of these workflows those that have ended, with the number of their jobs: their nodes less their batches.
-- The counters of the batches would leave out the calls of flows.
SELECT w.id, (w.next_node - 1 - b.batches)::int8 AS jobs
  FROM workflows w CROSS JOIN LATERAL (
    SELECT count(*) AS batches FROM batches i WHERE i.workflow_id = w.id) b
 WHERE w.id = ANY(@ids::uuid[]) AND w.state = StateEnded();

-- name: StoppingCandidates :many
-- The open jobs in a range of runs that were asked to stop, among some jobs and those that the newest audit entries have cancelled.
-- The inner condition is that of the index audit_by_time.
SELECT r.id::uuid AS id, r.node::int4 AS node
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node
        UNION
        SELECT a.workflow_id, greatest(a.node, 1)
          FROM (SELECT i.workflow_id, i.node, i.action FROM audit i
                 WHERE i.action NOT IN ('append', 'signal', 'signal not taken', 'signal dropped') ORDER BY i.at DESC LIMIT @max_entries::int4) a
         WHERE a.action = 'cancel' AND a.workflow_id BETWEEN @first::uuid AND @last::uuid) r
 CROSS JOIN LATERAL (SELECT i.flags FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node LIMIT 1) j
 WHERE j.flags & (FlagCancelled() | FlagStopping()) <> 0;

-- name: CancelsOfJobs :many
-- Those of some jobs that somebody has cancelled, by itself or with its run. names_job says that the latest cancel was of the
-- job itself. is_earlier says that all cancels came before a snapshot, if one is given.
SELECT r.id::uuid AS id, r.node::int4 AS node, c.names_job::bool AS names_job, c.is_earlier::bool AS is_earlier
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (
    SELECT coalesce(max(a.at) FILTER (WHERE a.node > 0) = max(a.at), false) AS names_job,
           coalesce(bool_and(heddle_seen(NULL, a.xmin, CAST(nullif(@seen::text, '') AS pg_snapshot))), false) AS is_earlier
      FROM audit a WHERE a.workflow_id = r.id AND a.action IN ('cancel', 'force cancel') AND a.node = ANY(ARRAY[0, r.node])
    HAVING count(*) > 0) c;
