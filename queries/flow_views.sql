-- What people see of flows.

-- name: WorkflowsWithCalls :many
-- Those of some workflows in which a flow has made calls, also if it has forgotten them since.
SELECT (w.id)::uuid AS id FROM (SELECT unnest(@ids::uuid[]) AS id) w
 CROSS JOIN LATERAL ((SELECT FROM calls c WHERE c.workflow_id = w.id LIMIT 1) UNION ALL (SELECT FROM flows f WHERE f.workflow_id = w.id LIMIT 1) LIMIT 1) x;

-- name: OwnBatches :many
-- The batches of workflows that are not inside a flow.
WITH RECURSIVE own AS (
    SELECT b.workflow_id, b.node, b.lo, b.hi, b.outcome, b.total, b.succeeded, b.failed, b.cancelled, b.skipped
      FROM batches b WHERE b.workflow_id = ANY(@ids::uuid[]) AND b.parent = 0
    UNION ALL
    SELECT n.* FROM own o CROSS JOIN LATERAL (
        SELECT b.workflow_id, b.node, b.lo, b.hi, b.outcome, b.total, b.succeeded, b.failed, b.cancelled, b.skipped
          FROM batches b WHERE b.workflow_id = o.workflow_id AND b.node BETWEEN o.lo AND o.hi AND b.parent = o.node OFFSET 0) n
)
SELECT own.workflow_id, own.node, own.outcome, own.total, own.succeeded, own.failed, own.cancelled, own.skipped FROM own;

-- name: MemberSpans :many
-- The members of the root and of some batches between two numbers, as ranges without gaps.
SELECT min(s.node)::int4 AS lo, max(s.node)::int4 AS hi
  FROM (SELECT n.node, n.node - row_number() OVER (ORDER BY n.node) AS span
          FROM (SELECT j.node, j.batch FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4
                UNION ALL
                SELECT f.node, f.batch FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4
                UNION ALL
                SELECT b.node, b.parent FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN @lo::int4 AND @hi::int4) n
         WHERE n.batch = 0 OR n.batch IN (SELECT unnest(@batches::int4[]))) s
 GROUP BY s.span ORDER BY 1;

-- name: NodesOfSpans :many
-- The nodes in some ranges of numbers, in their order, as the cards of a graph need them. A batch has route 0.
SELECT n.node, n.batch, n.route, n.name, n.is_batch, n.is_producer
  FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) s
 CROSS JOIN LATERAL (
       SELECT j.node, COALESCE(j.batch, 0)::int4 AS batch, j.route, COALESCE(j.name, '')::text AS name, false AS is_batch,
              (COALESCE(j.flags, 0) & FlagProducer() <> 0)::bool AS is_producer
         FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node BETWEEN s.lo AND s.hi
       UNION ALL
       SELECT f.node, COALESCE(f.batch, 0)::int4, f.route, COALESCE(f.name, '')::text, false, COALESCE(f.flags, 0) & FlagProducer() <> 0
         FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node BETWEEN s.lo AND s.hi
       UNION ALL
       SELECT b.node, b.parent, 0::int4, COALESCE(b.name, '')::text, true, false
         FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN s.lo AND s.hi OFFSET 0) n
 ORDER BY n.node;

-- name: EdgesOfSpans :many
SELECT e.parent, e.child, e.on_set
  FROM (SELECT unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) s
 CROSS JOIN LATERAL (SELECT i.parent, i.child, i.on_set FROM edges i WHERE i.workflow_id = @workflow_id AND i.child BETWEEN s.lo AND s.hi OFFSET 0) e
 LIMIT @max_rows;

-- name: CallersInside :many
-- The flows and batches inside a batch whose members have told progress or, with logs, have logged lines. It only
-- looks in workflows with calls: no row of batches leads into a flow.
WITH RECURSIVE up AS (
    SELECT t.batch AS start, t.batch AS node
      FROM (SELECT p.batch FROM job_progress p WHERE NOT @logs::bool AND p.workflow_id = @workflow_id::uuid
            UNION
            SELECT l.batch FROM job_logs l WHERE @logs::bool AND l.workflow_id = @workflow_id::uuid AND l.ord > @after::int8
            UNION
            SELECT unnest(@batches::int4[])) t
     WHERE EXISTS (SELECT FROM calls c WHERE c.workflow_id = @workflow_id::uuid) OR EXISTS (SELECT FROM flows x WHERE x.workflow_id = @workflow_id::uuid)
    UNION ALL
    SELECT up.start, n.holder FROM up CROSS JOIN LATERAL (
        SELECT b.parent AS holder FROM batches b WHERE b.workflow_id = @workflow_id::uuid AND b.node = up.node
        UNION ALL
        SELECT j.batch FROM jobs j WHERE j.workflow_id = @workflow_id::uuid AND j.node = up.node
        UNION ALL
        SELECT f.batch FROM finished_jobs f WHERE f.workflow_id = @workflow_id::uuid AND f.node = up.node
        LIMIT 1) n
     WHERE up.node > @node::int4
)
SELECT (up.start)::int4 AS node FROM up WHERE up.node = @node::int4;

-- name: ParkedFlow :many
-- What wakes a parked flow. Its run_at is its timer, if it has one. last_call: the call that it has made last.
SELECT coalesce(j.need, 0)::int4 AS need, j.listens, coalesce(j.run_at >= j.expires_at, false)::bool AS timed,
       (SELECT c.body FROM calls c WHERE c.workflow_id = j.workflow_id AND c.node = j.node ORDER BY c.place DESC LIMIT 1)::bytea AS last_call
  FROM jobs j WHERE j.workflow_id = @id AND j.node = @node;

-- name: OpenCalls :many
-- The calls of a flow whose nodes have not ended: that of @child, those with one of the names, or else all.
SELECT n.node, n.name FROM calls c
 CROSS JOIN LATERAL (SELECT j.node, coalesce(j.name, '')::text AS name FROM jobs j WHERE j.workflow_id = @id AND j.node = c.child
                     UNION ALL
                     SELECT b.node, coalesce(b.name, '')::text FROM batches b WHERE b.workflow_id = @id AND b.node = c.child AND b.state <> StateEnded()
                     LIMIT 1) n
 WHERE c.workflow_id = @id AND c.node = @node AND c.child IS NOT NULL AND (@child::int4 <= 0 OR c.child = @child::int4)
   AND (cardinality(@names::text[]) = 0 OR n.name = ANY(@names::text[]))
 ORDER BY c.place LIMIT @max_rows;

-- name: ViewFlow :one
-- passed: the last call that has received a message, or -1.
SELECT coalesce((SELECT max(c.place) + 1 FROM calls c WHERE c.workflow_id = @id AND c.node = @node), 0)::int4 AS calls,
       (SELECT coalesce(sum(b.messages), 0) FROM mailboxes b WHERE b.workflow_id = coalesce(x.mailbox, @id) AND b.node = @node)::int4 AS unread,
       coalesce((SELECT max(m.taken_by) FROM messages m WHERE m.workflow_id = @id AND m.node = @node), -1)::int4 AS passed,
       x.unreached, x.published, x.args, coalesce(x.origin::text, '')::text AS origin, coalesce(x.continued_by::text, '')::text AS continued_by
  FROM (SELECT 1) one LEFT JOIN flows x ON x.workflow_id = @id AND x.node = @node;

-- name: ViewCalls :many
-- The last calls before a place, with what their nodes say. Results of more than so many bytes are left out.
SELECT c.body, c.notes, coalesce(c.child, 0)::int4 AS child, coalesce(f.flags, 0)::int4 AS flags, left(coalesce(f.error, ''), 2000)::text AS error, coalesce(octet_length(coalesce(p.body, f.result)), 0)::int4 AS size,
       (CASE WHEN octet_length(coalesce(p.body, f.result)) <= @bytes::int4 THEN coalesce(p.body, f.result) END)::bytea AS result, coalesce(f.error_codes, '')::text AS error_codes
  FROM (SELECT i.place, i.child, i.body, i.notes FROM calls i WHERE i.workflow_id = @id AND i.node = @node AND i.place < @before::int4 ORDER BY i.place DESC LIMIT @max_rows) c
  LEFT JOIN LATERAL (SELECT i.flags, i.result, i.error, i.error_codes FROM finished_jobs i WHERE c.child IS NOT NULL AND i.workflow_id = @id AND i.node = c.child LIMIT 1) f ON true
  LEFT JOIN LATERAL (SELECT i.body FROM payloads i WHERE f.flags & FlagResultInPayloads() <> 0 AND i.workflow_id = @id AND i.node = c.child AND i.slot = 1 LIMIT 1) p ON true
 ORDER BY c.place;

-- name: ViewMessages :many
-- The last messages before a number. Values and replies of more than so many bytes are left out.
SELECT m.number, m.signal, m.id, m.sent_by, m.sent_at, m.taken_by, m.stays_open, m.rejected, m.size, coalesce(octet_length(m.reply), -1)::int4 AS reply_size,
       (CASE WHEN m.size <= @bytes::int4 THEN m.body END)::bytea AS body,
       (CASE WHEN m.rejected THEN substr(m.reply, 1, 2000) WHEN octet_length(m.reply) <= @bytes::int4 THEN m.reply END)::bytea AS reply
  FROM (SELECT @id::uuid AS id UNION SELECT heddle_mailbox(@id::uuid, @node::int4)) box
 CROSS JOIN LATERAL (SELECT i.* FROM messages i WHERE i.workflow_id = box.id AND i.node = @node::int4 AND i.number < @before::int8 ORDER BY i.number DESC LIMIT @max_rows) m
 ORDER BY m.number DESC LIMIT @max_rows;

-- name: FlowStarts :many
-- The flows between two numbers that have made calls: the beginning of their first call, which has its time,
-- and, if they have ended, the times of their last round.
SELECT c.node, substr(c.body, 1, 512)::bytea AS head, f.started_at, f.finished_at
  FROM calls c
  LEFT JOIN LATERAL (SELECT i.started_at, i.finished_at FROM finished_jobs i WHERE i.workflow_id = @workflow_id AND i.node = c.node LIMIT 1) f ON true
 WHERE c.workflow_id = @workflow_id AND c.node BETWEEN @lo::int4 AND @hi::int4 AND c.place = 0
 ORDER BY c.node LIMIT @max_rows;

-- name: FlowRoutes :many
SELECT id FROM routes WHERE starts_with(kind, @prefix::text);

-- name: SetPlanCacheMode :exec
-- Until the end of the transaction.
SELECT set_config('plan_cache_mode', @mode::text, true);

-- name: AwaitedClaims :many
-- Those of some parked flows that wait for one child of this kind, with its arguments unless they are large. ord counts from 1.
SELECT r.ord::int4 AS ord, child.args
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT j.need FROM jobs j WHERE j.workflow_id = r.id AND j.node = r.node OFFSET 0) parked
 CROSS JOIN LATERAL (SELECT j.route, j.args FROM jobs j WHERE j.workflow_id = r.id AND j.node = parked.need OFFSET 0) child
 WHERE (SELECT k.kind FROM routes k WHERE k.id = child.route) = @kind::text;
