-- name: ListAudit :many
-- What was done, newest first, apart from what programs do all the time. The condition is that of the index audit_by_time.
SELECT a.id, a.workflow_id, COALESCE(a.node, 0)::int4 AS node, a.at, a.action, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author
  FROM audit a
 WHERE a.action NOT IN ('append', 'signal', 'signal not taken', 'signal dropped') AND (a.at, a.id) < (@at::timestamptz, @id::int8)
 ORDER BY a.at DESC, a.id DESC LIMIT @max_rows;

-- name: LastCancel :many
-- The last cancel of a workflow or of any of its nodes, unless a retry came after it. One with force comes before the others.
SELECT COALESCE(a.author, '')::text AS author, COALESCE(a.note, '')::text AS note, (a.action = 'force cancel')::bool AS forced
  FROM audit a
 WHERE a.workflow_id = @workflow_id AND a.action IN ('cancel', 'force cancel')
   AND a.id > COALESCE((SELECT max(i.id) FROM audit i WHERE i.workflow_id = @workflow_id AND i.action IN ('retry', 'rerun')), 0)
 ORDER BY a.action = 'force cancel' DESC, a.id DESC LIMIT 1;

-- name: ChangeArgs :exec
-- Gives a job that has ended other arguments, and keeps the old ones in the audit. Large ones follow with PutArgs.
WITH old AS (
    DELETE FROM payloads p WHERE p.workflow_id = @id AND p.node = @node AND p.slot = 0 RETURNING p.body
), noted AS (
    INSERT INTO audit (workflow_id, node, action, note, author, args)
    SELECT f.workflow_id, f.node, 'change arguments', nullif(@note::text, ''), nullif(@author::text, ''), coalesce((SELECT body FROM old), f.args, '')
      FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = @node
)
UPDATE finished_jobs j SET entered = coalesce(j.entered, j.xmin), args = @args, flags = nullif(@flags::int4, 0), opts = @opts
 WHERE j.workflow_id = @id AND j.node = @node;

-- name: FormerArgs :many
SELECT a.at, COALESCE(a.author, '')::text AS author, COALESCE(a.note, '')::text AS note, a.args FROM audit a
 WHERE a.workflow_id = @workflow_id AND a.action = 'change arguments' AND a.node = @node::int4 ORDER BY a.id DESC LIMIT @max_rows;

-- name: UndoneAmong :many
-- Which of these jobs have an end that somebody has undone. A job that ended before it had started has no attempt
-- that shows this, so a change of its arguments counts too: without it, a corrected address would go unnoticed.
SELECT (r.ord - 1)::int4 AS ord
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, generate_subscripts(@nodes::int4[], 1) AS ord) r
 CROSS JOIN LATERAL (
    SELECT FROM attempts a WHERE a.workflow_id = r.id AND a.node = r.node AND a.workflow_id BETWEEN @first::uuid AND @last::uuid AND a.undone_at IS NOT NULL
     UNION ALL
    SELECT FROM audit c WHERE c.workflow_id = r.id AND c.action = 'change arguments' AND c.node = r.node
     LIMIT 1) x;

-- name: ListAuditOfRun :many
-- Like ListAudit, for one run. Its delete belongs to no workflow, and has the id at the start of its note.
SELECT a.id, a.workflow_id, COALESCE(a.node, 0)::int4 AS node, a.at, a.action, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author
  FROM audit a
 WHERE (a.workflow_id = @run::uuid AND a.action NOT IN ('append', 'signal', 'signal not taken', 'signal dropped')
        OR a.workflow_id = '00000000-0000-0000-0000-000000000000' AND a.action IN ('delete', 'delete marked flow') AND starts_with(a.note, (@run::uuid)::text))
   AND (a.at, a.id) < (@at::timestamptz, @id::int8)
 ORDER BY a.at DESC, a.id DESC LIMIT @max_rows;

-- name: AddRepairAudits :exec
-- Like AddAudits, for one run. The zero ID stands for a request without an ID.
INSERT INTO audit (workflow_id, node, action, note, author, request_id)
SELECT @id::uuid, unnest(@nodes::int4[]), @action::text, nullif(@note::text, ''), nullif(@author::text, ''),
       nullif(@request_id::uuid, '00000000-0000-0000-0000-000000000000');

-- name: RequestHasTakenEffect :one
-- The request may have reached an earlier run of the same flow.
SELECT EXISTS (SELECT FROM audit a WHERE a.request_id = @request_id::uuid
                  AND (a.workflow_id = @id::uuid OR heddle_last_run(a.workflow_id) = heddle_last_run(@id::uuid)));

-- name: AddAuditOnce :exec
-- Like AddAudit, unless the node already has the same entry.
INSERT INTO audit (workflow_id, node, action, note, author)
SELECT @id::uuid, @node::int4, @action::text, @note::text, @author::text
 WHERE NOT EXISTS (SELECT FROM audit a
                    WHERE a.workflow_id = @id::uuid AND a.action = @action::text AND a.node = @node::int4 AND a.note = @note::text AND a.author = @author::text);
