-- What is asked of a server itself, whatever its tables.

-- name: DatabaseNow :one
SELECT clock_timestamp()::timestamptz;

-- name: ReadOnly :one
-- Whether this session may write nothing.
SELECT current_setting('transaction_read_only')::bool AS read_only;

-- name: ConnectionLimit :one
-- How many connections the server gives this role in this database, whoever has
-- them; those that are reserved for others left out.
SELECT least(CASE WHEN r.rolconnlimit >= 0 THEN r.rolconnlimit END, CASE WHEN d.datconnlimit >= 0 THEN d.datconnlimit END,
             current_setting('max_connections')::int4 - current_setting('superuser_reserved_connections')::int4
             - COALESCE(current_setting('reserved_connections', true)::int4, 0))::int4 AS most, r.rolname::text AS role
  FROM pg_catalog.pg_roles r, pg_catalog.pg_database d
 WHERE r.rolname = session_user AND d.datname = current_database();

-- name: Durability :one
SELECT current_setting('fsync')::text AS fsync, current_setting('full_page_writes')::text AS full_page_writes,
       current_setting('synchronous_commit')::text AS synchronous_commit, current_setting('synchronous_standby_names') <> '' AS replicated;

-- name: Encoding :one
SELECT current_setting('server_encoding')::text;

-- name: LongestWait :many
-- The wait event of the engines' longest-running statement, if that has run for more than two seconds.
-- Only waits for a standby, a lock or the write-ahead log count, since any slow search waits for data files.
-- A commit that waits for a standby comes first, since the others then wait for its locks.
SELECT a.wait_event_type::text AS type, a.wait_event::text AS event
  FROM pg_catalog.pg_stat_activity a
 WHERE a.application_name = current_setting('application_name') AND a.datname = current_database() AND a.state = 'active'
   AND (a.wait_event = 'SyncRep' OR a.wait_event_type = 'Lock' OR a.wait_event LIKE 'WAL%' OR a.wait_event LIKE 'Wal%')
   AND a.query_start < clock_timestamp() - interval '2 s'
 ORDER BY a.wait_event = 'SyncRep' DESC, a.query_start LIMIT 1;

-- name: LacksStandby :one
-- Whether a commit would wait, because fewer synchronous standbys are connected than synchronous_standby_names requires.
-- A role without pg_read_all_stats sees no sync_state, so for it, every replication connection counts.
SELECT (CASE WHEN current_setting('synchronous_standby_names') = '' OR current_setting('synchronous_commit') IN ('off', 'local') THEN false
             ELSE (SELECT count(*) FROM pg_catalog.pg_stat_replication r WHERE r.sync_state IS DISTINCT FROM 'async')
                  < coalesce(substring(current_setting('synchronous_standby_names'), '(\d+)\s*\(')::int8, 1) END)::bool AS lacks;
