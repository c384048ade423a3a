-- How an engine finds out that a failover has lost one of its commits.

-- name: WalHistory :one
-- Which server this is, its timeline, and the timeline of the last takeover.
SELECT heddle_server()::text AS server, heddle_timeline()::int4 AS timeline, coalesce(b.timeline, 0)::int4 AS leader_timeline FROM bearings b WHERE b.one;

-- name: WalPosition :one
-- Where the log ends, which is before this transaction's commit record. No row: the transaction has written nothing.
SELECT heddle_server()::text AS server, heddle_timeline()::int4 AS timeline, (pg_current_wal_insert_lsn() - '0/0'::pg_lsn)::int8 AS position
 WHERE pg_current_xact_id_if_assigned() IS NOT NULL;

-- name: NoteCommitIfLost :execrows
-- A promoted server keeps the position up to which it has replayed the log, until it is restarted.
UPDATE bearings SET moved = @moved::text, moved_at = now() WHERE one AND pg_last_wal_replay_lsn() - '0/0'::pg_lsn <= @position::int8;

-- name: MovedAt :many
SELECT b.moved_at FROM bearings b WHERE b.moved = @moved::text AND b.moved_at > @since::timestamptz;
