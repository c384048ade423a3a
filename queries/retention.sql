-- Removal of what has ended long ago.

-- name: PartitionTables :many
-- Tables in the shape of a day's partition, and whether they still are one:
-- attached, or on their way out.
SELECT c.relname::text AS name, (i.inhrelid IS NOT NULL AND NOT i.inhdetachpending)::bool AS attached, (i.inhrelid IS NOT NULL AND i.inhdetachpending)::bool AS leaving
  FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_inherits i ON i.inhrelid = c.oid
 WHERE c.relnamespace = quote_ident(current_schema())::regnamespace AND c.relkind = 'r'
   AND c.relname ~ '^(finished_jobs|payloads|attempts|edges|job_logs|job_progress|tags)_[0-9]{8}$'
 ORDER BY c.relname;

-- name: DayPinned :one
-- Whether something of these ids must stay: an open job, the target of an open wait, the last result of a schedule, a workflow or lone
-- job that has not ended before the cutoff, or a flow whose mark nobody has dismissed.
SELECT (EXISTS (SELECT FROM jobs j WHERE j.workflow_id >= @first::uuid AND j.workflow_id < @last::uuid)
     OR EXISTS (SELECT FROM (SELECT heddle_runs_with_last_results() AS id) l WHERE l.id >= @first::uuid AND l.id < @last::uuid)
     OR EXISTS (SELECT FROM flows x WHERE x.workflow_id >= @first::uuid AND x.workflow_id < @last::uuid AND x.mark_open)
     OR EXISTS (SELECT FROM workflows w WHERE w.id >= @first::uuid AND w.id < @last::uuid AND (w.state <> StateEnded() OR w.finished_at >= @cutoff))
     OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id >= @first::uuid AND f.workflow_id < @last::uuid AND f.batch IS NULL AND f.finished_at >= @cutoff)
     OR heddle_any_awaited(@first::uuid, @last::uuid))::bool AS pinned;

-- name: DayOpen :one
SELECT EXISTS (SELECT FROM jobs j WHERE j.workflow_id >= @first::uuid AND j.workflow_id < @last::uuid);

-- name: CountFinished :one
SELECT count(*) FROM finished_jobs f WHERE f.workflow_id >= @first::uuid AND f.workflow_id < @last::uuid;

-- name: TakeEndedWorkflows :many
-- Locked, so that no retry and no append brings them back.
SELECT w.id, w.next_node FROM workflows w WHERE w.id >= @first::uuid AND w.id < @last::uuid AND w.state = StateEnded() AND w.finished_at < @cutoff
   AND w.id NOT IN (SELECT heddle_runs_with_last_results())
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = w.id AND x.mark_open)
   AND NOT (EXISTS (SELECT FROM run_waits a WHERE a.open) AND heddle_is_awaited(w.id))
 ORDER BY w.id LIMIT @max_rows FOR UPDATE SKIP LOCKED;

-- name: LockWorkflow :many
SELECT id, state FROM workflows WHERE id = @id FOR UPDATE;

-- name: TakeEndedLoneJobs :many
SELECT f.workflow_id FROM finished_jobs f
 WHERE f.workflow_id >= @first::uuid AND f.workflow_id < @last::uuid AND f.batch IS NULL AND f.finished_at < @cutoff
   AND f.workflow_id NOT IN (SELECT heddle_runs_with_last_results())
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = f.workflow_id AND x.mark_open)
   AND NOT (EXISTS (SELECT FROM run_waits a WHERE a.open) AND heddle_is_awaited(f.workflow_id))
 ORDER BY f.workflow_id LIMIT @max_rows FOR UPDATE SKIP LOCKED;

-- name: FindLeftovers :many
-- Ids that have rows in partitions but no workflow and no lone job, such as those of log lines that came after their
-- workflow was removed.
SELECT r.workflow_id::uuid AS id FROM (
    SELECT f.workflow_id FROM finished_jobs f WHERE f.workflow_id >= @first::uuid AND f.workflow_id < @last::uuid
    UNION SELECT p.workflow_id FROM payloads p WHERE p.workflow_id >= @first::uuid AND p.workflow_id < @last::uuid
    UNION SELECT a.workflow_id FROM attempts a WHERE a.workflow_id >= @first::uuid AND a.workflow_id < @last::uuid
    UNION SELECT e.workflow_id FROM edges e WHERE e.workflow_id >= @first::uuid AND e.workflow_id < @last::uuid
    UNION SELECT t.workflow_id FROM tags t WHERE t.workflow_id >= @first::uuid AND t.workflow_id < @last::uuid
    UNION SELECT l.workflow_id FROM job_logs l WHERE l.workflow_id >= @first::uuid AND l.workflow_id < @last::uuid
    UNION SELECT g.workflow_id FROM job_progress g WHERE g.workflow_id >= @first::uuid AND g.workflow_id < @last::uuid) r
 WHERE NOT EXISTS (SELECT FROM workflows w WHERE w.id = r.workflow_id)
   AND NOT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.workflow_id)
   AND NOT EXISTS (SELECT FROM finished_jobs o WHERE o.workflow_id = r.workflow_id AND o.node = 1 AND o.batch IS NULL
                      AND o.workflow_id >= @first::uuid AND o.workflow_id < @last::uuid)
 ORDER BY 1;

-- name: RemoveBatches :exec
DELETE FROM batches WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveGroups :exec
DELETE FROM groups WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveGroupEdges :exec
DELETE FROM group_edges WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveGroupRanges :exec
DELETE FROM group_ranges WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveAppendKeys :exec
DELETE FROM append_keys WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveCascades :exec
DELETE FROM cascades WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveSignals :exec
DELETE FROM signals WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveLinks :exec
DELETE FROM links WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveAudit :exec
DELETE FROM audit WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveOldAudit :exec
-- What belongs to no workflow.
DELETE FROM audit WHERE workflow_id = '00000000-0000-0000-0000-000000000000' AND at < @cutoff;

-- name: RemoveAuditOfDay :exec
-- What is left of a day's lone jobs.
DELETE FROM audit WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid;

-- name: RemoveFinishedJobs :execrows
DELETE FROM finished_jobs WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: RemovePayloads :exec
DELETE FROM payloads WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: RemoveAttempts :exec
DELETE FROM attempts WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;

-- name: RemoveEdges :exec
DELETE FROM edges WHERE workflow_id = ANY(@ids::uuid[]) AND workflow_id BETWEEN @first::uuid AND @last::uuid;
