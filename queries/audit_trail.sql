-- The part of the audit that does not go with a run. Its migration explains runs_prefix.

-- name: AddSubmitters :exec
-- Each row gets a slice of the ids, which all have one author and one prefix.
INSERT INTO audit_trail (type, action, author, runs_prefix, runs)
SELECT 'submission', 'submit', r.author, substr(uuid_send((@ids::uuid[])[r.lo]), 1, 5), (@ids::uuid[])[r.lo:r.hi]
  FROM (SELECT unnest(@authors::text[]) AS author, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r;

-- name: AddTrailEntry :exec
-- An entry without runs is one row. Without a time, it gets that of the transaction.
INSERT INTO audit_trail (at, times, type, author, action, note, address, runs_prefix, runs)
SELECT coalesce(sqlc.narg(at)::timestamptz, now()), @times::int8, @type::text, @author::text, @action::text, @note::text, @address::text, g.prefix, g.runs
  FROM (SELECT 1 AS one) entry
  LEFT JOIN (SELECT substr(uuid_send(r.id), 1, 5) AS prefix, array_agg(r.id) AS runs FROM (SELECT DISTINCT unnest(@runs::uuid[]) AS id) r GROUP BY 1) g ON true;

-- name: RemoveOldTrail :execrows
DELETE FROM audit_trail WHERE ctid = ANY(ARRAY(
    SELECT t.ctid FROM audit_trail t WHERE t.type = @type AND t.at < @cutoff ORDER BY t.at LIMIT @max_rows));

-- name: ListTrail :many
-- The entries of one type before a place in the list, newest first. The next two queries have the same columns.
SELECT t.id, t.at, t.type, t.author, t.action, t.note, t.address, t.times, t.node, t.nodes,
       (t.runs[1:100])::uuid[] AS runs, coalesce(cardinality(t.runs), 0)::int4 AS run_count
  FROM audit_trail t WHERE t.type = @type AND (t.at, t.id) < (@at::timestamptz, @id::int8)
 ORDER BY t.at DESC, t.id DESC LIMIT @max_rows;

-- name: ListTrailOfAuthor :many
SELECT t.id, t.at, t.type, t.author, t.action, t.note, t.address, t.times, t.node, t.nodes,
       (t.runs[1:100])::uuid[] AS runs, coalesce(cardinality(t.runs), 0)::int4 AS run_count
  FROM audit_trail t WHERE t.author = @author AND t.type = @type AND (t.at, t.id) < (@at::timestamptz, @id::int8)
 ORDER BY t.at DESC, t.id DESC LIMIT @max_rows;

-- name: ListTrailOfRun :many
-- The entries of all types, each with that run alone.
SELECT t.id, t.at, t.type, t.author, t.action, t.note, t.address, t.times, t.node, t.nodes,
       (ARRAY[@run::uuid])::uuid[] AS runs, 1::int4 AS run_count
  FROM audit_trail t WHERE t.runs_prefix = substr(uuid_send(@run::uuid), 1, 5) AND @run::uuid = ANY(t.runs) AND (t.at, t.id) < (@at::timestamptz, @id::int8)
 ORDER BY t.at DESC, t.id DESC LIMIT @max_rows;
