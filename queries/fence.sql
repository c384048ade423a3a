-- name: Fence :exec
SELECT heddle_fence(@epoch, @timeline);

-- name: Timeline :one
SELECT heddle_timeline();

-- name: FenceKey :one
SELECT lock_key FROM fence;

-- name: FenceLock :exec
SELECT pg_advisory_xact_lock(@key);

-- name: FenceState :one
SELECT cluster_id, epoch FROM fence;

-- name: SetFence :exec
-- If a leader of an earlier release came before, its jobs are missing from the index of tags.
WITH indexed AS (
    UPDATE tag_index t SET epoch = @epoch, workflow_id = CASE WHEN t.epoch = f.epoch THEN t.workflow_id ELSE 'ffffffff-ffff-ffff-ffff-ffffffffffff' END,
           node = CASE WHEN t.epoch = f.epoch THEN t.node ELSE 2147483647 END
      FROM fence f
)
UPDATE fence SET cluster_id = @cluster, epoch = @epoch;

-- name: DisownFence :execrows
UPDATE fence SET cluster_id = NULL, adopted_at = clock_timestamp() WHERE cluster_id = @owner;

-- A new log gives out the numbers of leases again, and lines under a number that is there would count as repeated.
-- name: RetireLeases :exec
UPDATE job_logs l SET lease = l.lease - ((f.epoch % 4194304 + 1) << 40) FROM fence f, jobs j
 WHERE f.cluster_id = @owner AND l.workflow_id = j.workflow_id AND l.node = j.node AND l.lease BETWEEN 0 AND 1099511627775;

-- name: EndFenceHolders :one
SELECT heddle_end_fence_holders();

-- name: SetLockTimeout :exec
SELECT set_config('lock_timeout', @timeout::text, true);

-- name: SetIdleTimeout :exec
SELECT set_config('idle_in_transaction_session_timeout', @timeout::text, true);

-- The trigger of the fence reads it.
-- name: TellAbilities :exec
SELECT set_config('heddle.abilities', @level::text, true);

-- name: AbilitiesInUse :one
SELECT coalesce((features ->> 'abilities')::int8, 0)::int8 FROM seat WHERE one;

-- The lock on the fence keeps a takeover from passing between the check and the commit. The new beat does the same for
-- a replica that has looked at the seat before.
-- name: RaiseAbilities :exec
UPDATE seat SET features = features || jsonb_build_object('abilities', @level::int8), beat = beat + 1
 WHERE one AND coalesce((features ->> 'abilities')::int8, 0) < @level::int8
   AND EXISTS (SELECT FROM fence f WHERE f.cluster_id = @cluster::uuid AND @epoch::int8 IN (0, f.epoch) FOR SHARE);
