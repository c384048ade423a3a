-- The hold that keeps a whole cluster from starting jobs and scheduled runs.

-- name: ClusterHold :many
-- No row: there is no hold. needless: its only cause is a new timeline, on which the previous leader has found its last commit.
SELECT b.held_at, coalesce(b.hold_cause, '')::text AS cause, b.hold_data_at,
       coalesce(b.hold_timeline = b.complete_timeline, false)::bool AS needless
  FROM bearings b WHERE b.one AND b.held_at IS NOT NULL;

-- name: LockClusterHold :one
SELECT (b.held_at IS NOT NULL)::bool AS is_held FROM bearings b WHERE b.one FOR UPDATE;

-- name: MayHaveRunningJobs :one
-- Only the Raft log says which of the due jobs are running. The last leader's clock may have been ahead of the present one.
SELECT EXISTS (SELECT FROM jobs j WHERE j.state = StateReleased() AND j.route >= 0
                  AND j.run_at <= (SELECT greatest(now(), b.seen_at + interval '10 s') FROM bearings b WHERE b.one))::bool AS may_have;

-- name: HoldCluster :exec
-- Sets the hold, or adds a cause to it. timeline is 0 unless the cause is that new timeline.
-- It also holds the time limits of open flows, and of waits for signals, approvals and other runs (routes -1, -3 and -4).
-- A limit that is already held keeps its row. Run it before SetBearings, which overwrites the time of the backup.
WITH h AS (
    INSERT INTO held_limits (workflow_id, node, since, deadline_at)
    SELECT j.workflow_id, j.node, (SELECT least(b.seen_at, now()) FROM bearings b WHERE b.one), j.deadline_at FROM jobs j
     WHERE j.flags & FlagFlow() <> 0 AND (j.state = StateReleased() OR j.expires_at IS NOT NULL) OR j.route IN (-1, -3, -4) AND j.expires_at IS NOT NULL
     ORDER BY j.workflow_id, j.node
    ON CONFLICT DO NOTHING
)
UPDATE bearings b
   SET held_at = clock_timestamp(),
       hold_cause = CASE WHEN strpos(b.hold_cause, @cause::text) > 0 THEN b.hold_cause ELSE concat_ws('; ', b.hold_cause, @cause::text) END,
       hold_data_at = coalesce(b.hold_data_at, b.seen_at),
       hold_timeline = CASE WHEN b.held_at IS NULL THEN nullif(@timeline::int4, 0) END
 WHERE b.one;

-- name: DeposeLeader :exec
-- The next write of a running leader fails, so that it takes over again.
UPDATE fence SET epoch = epoch + 1 WHERE cluster_id IS NOT NULL;

-- name: EndClusterHold :execrows
-- No row: the hold has been set again since held_at, and may cover more time limits. moved is NULL unless the hold was
-- needless. It then replaces the notice about a restore.
UPDATE bearings b SET held_at = NULL, hold_cause = NULL, hold_data_at = NULL, hold_timeline = NULL,
       moved = CASE WHEN b.moved = @lost_commits::text THEN b.moved ELSE coalesce(sqlc.narg(moved)::text, b.moved) END
 WHERE b.one AND b.held_at = @held_at::timestamptz;
