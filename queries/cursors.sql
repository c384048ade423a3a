-- What the cursor of the inbox or the outbox asks. Both tables number their rows from a sequence.

-- name: LastNumberDrawn :one
-- It is 0 if the role may not read the sequence.
SELECT coalesce(max(s.last_value), 0)::int8 FROM pg_catalog.pg_sequences s
 WHERE format('%I.%I', s.schemaname, s.sequencename) = pg_get_serial_sequence(@table_name::text, 'number');

-- name: OpenWriters :many
-- The open transactions that may have added rows. Each takes this lock before it draws a number, and keeps it until it has ended.
-- A transaction that is prepared for a two-phase commit has lost its name.
SELECT (CASE WHEN l.pid IS NULL THEN 'prepared' ELSE l.virtualtransaction END)::text AS writer FROM pg_catalog.pg_locks l
 WHERE l.locktype = 'relation' AND l.relation = (@table_name::text)::regclass AND l.mode = 'RowExclusiveLock'
   AND l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = current_database());
