-- name: ListKinds :many
SELECT kind, defaults, changed_at, changed_by FROM kinds ORDER BY kind;

-- The version differs after every change, so an engine that has the latest defaults need not read them.
-- name: KindsVersion :one
SELECT count(*) AS kinds, coalesce(sum(extract(epoch FROM changed_at)::numeric), 0)::text AS times FROM kinds;

-- name: PutKind :execrows
INSERT INTO kinds (kind, defaults, changed_at, changed_by) VALUES (@kind, @defaults, clock_timestamp(), @changed_by)
    ON CONFLICT (kind) DO UPDATE SET defaults = excluded.defaults, changed_at = excluded.changed_at, changed_by = excluded.changed_by
 WHERE kinds.defaults <> excluded.defaults;

-- name: LockKind :many
SELECT defaults FROM kinds WHERE kind = @kind FOR UPDATE;

-- name: DeleteKind :execrows
DELETE FROM kinds WHERE kind = @kind;

-- name: WorkOfSchedulesWith :many
-- The work of those that contain a text. A removed schedule counts, since it may be restored.
SELECT s.work FROM schedules s WHERE position(@word::bytea IN s.work) > 0
UNION ALL
SELECT r.work FROM removed_schedules r WHERE position(@word::bytea IN r.work) > 0;
