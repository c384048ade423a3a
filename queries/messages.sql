-- The mailboxes of flows. Whoever writes holds the lock of the flow, as in flows.sql.

-- name: FindAddressees :many
-- Whom messages are for, by a run or by a unique key, and whether they were posted before. Node 0 is a flow that was
-- submitted alone. holds: the run has the key, perhaps before it is created.
SELECT a.ord, t.id AS run, s.scope, k.work,
       (k.workflow_id IS NOT NULL AND (k.expires_at IS NULL OR k.expires_at > now() OR j.flags IS NOT NULL))::bool AS holds,
       coalesce(j.flags, f.flags, 0)::int4 AS flags, (j.node IS NOT NULL)::bool AS open, (f.node IS NOT NULL)::bool AS ended,
       (w.id IS NOT NULL)::bool AS graph, coalesce(w.flags, 0)::int4 AS graph_flags, m.workflow_id AS posted_to
  FROM (SELECT unnest(@ords::int4[])::int4 AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@keys::text[]) AS key,
               unnest(@signals::text[]) AS signal, unnest(@messages::text[]) AS message) a
  LEFT JOIN unique_keys k ON a.key <> '' AND k.key = a.key
 CROSS JOIN LATERAL (SELECT (CASE WHEN a.key <> '' THEN k.workflow_id WHEN a.node = 0 THEN heddle_last_run(a.id) ELSE a.id END)::uuid AS id,
                            greatest(a.node, 1) AS node OFFSET 0) t
  LEFT JOIN jobs j ON j.workflow_id = ANY(ARRAY[t.id]) AND j.node = t.node
  LEFT JOIN LATERAL (SELECT i.node, i.flags FROM finished_jobs i WHERE j.node IS NULL AND i.workflow_id = t.id AND i.node = t.node LIMIT 1) f ON true
  LEFT JOIN workflows w ON w.id = ANY(ARRAY[t.id])
 CROSS JOIN LATERAL (SELECT (t.node || '/' || coalesce('key ' || nullif(a.key, ''), (SELECT 'key ' || d.key FROM keyed d WHERE d.workflow_id = t.id AND d.run = t.id),
                                                       (SELECT x.origin::text FROM flows x WHERE x.workflow_id = t.id AND x.node = t.node), t.id::text))::text AS scope OFFSET 0) s
  LEFT JOIN LATERAL (SELECT i.workflow_id FROM messages i WHERE i.scope = s.scope COLLATE "C" AND i.signal = a.signal AND i.id = a.message LIMIT 1) m ON true;

-- name: MailboxSizes :many
SELECT (r.id)::uuid AS id, (r.node)::int4 AS node, t.messages, t.bytes
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT count(*)::int4 AS messages, least(coalesce(sum(m.size), 0), 2000000000)::int4 AS bytes
                       FROM messages m WHERE m.workflow_id = r.id AND m.node = r.node AND m.taken_by IS NULL) t;

-- name: PutMessages :exec
INSERT INTO messages (workflow_id, node, size, signal, scope, id, sent_by, body, start)
SELECT r.workflow_id, r.node, octet_length(r.body), r.signal, r.scope, r.id, r.sent_by, r.body, r.start
  FROM (SELECT unnest(@workflow_ids::uuid[]) AS workflow_id, unnest(@nodes::int4[]) AS node, unnest(@signals::text[]) AS signal, unnest(@scopes::text[]) AS scope,
               unnest(@ids::text[]) AS id, unnest(@senders::text[]) AS sent_by, unnest(@bodies::bytea[]) AS body, unnest(@starts::bytea[]) AS start) r;

-- name: TakeMessages :exec
UPDATE messages m SET taken_by = r.place, start = NULL
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@numbers::int8[]) AS number, unnest(@places::int4[]) AS place) r
 WHERE m.workflow_id = ANY(ARRAY[r.id]) AND m.node = r.node AND m.number = r.number AND m.taken_by + 0 IS NULL;

-- name: PutReplies :exec
-- A message that is rejected without having been received leaves the mailbox.
UPDATE messages m SET reply = r.reply, rejected = r.rejected, taken_by = coalesce(m.taken_by, -1), start = NULL, reply_calls = nullif(r.calls, 0)
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@numbers::int8[]) AS number, unnest(@replies::bytea[]) AS reply,
               unnest(@rejected::bool[]) AS rejected, unnest(@calls::int4[]) AS calls) r
 WHERE m.workflow_id = ANY(ARRAY[r.id]) AND m.node = r.node AND m.number = r.number AND (m.taken_by IS NOT NULL OR r.rejected) AND m.reply IS NULL;

-- name: DropStarts :exec
-- Of flows that are cancelled: what they leave unread starts no other run.
UPDATE messages m SET start = NULL
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE m.workflow_id = ANY(ARRAY[r.id]) AND m.node = r.node AND m.taken_by + 0 IS NULL AND m.start IS NOT NULL;

-- name: HaveMail :many
-- Which of these flows have an unread message of the signal, apart from those that are being taken.
SELECT (r.ord)::int4 AS ord
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@signals::text[]) AS signal) r
 CROSS JOIN LATERAL (SELECT FROM messages m
                      WHERE m.workflow_id = r.id AND m.node = r.node AND m.signal = r.signal AND m.taken_by IS NULL AND m.number <> ALL(@taken::int8[]) LIMIT 1) m;

-- name: FirstStarts :many
-- For flows that were submitted alone: the first unread message that asks for a start, apart from those that are being taken.
-- held: the run keeps its key after its end. frees: unless it fails.
SELECT (r.ord)::int4 AS ord, m.number, m.start,
       EXISTS (SELECT FROM unique_keys k WHERE k.workflow_id = r.id AND k.expires_at > now() OFFSET 0) AS held,
       EXISTS (SELECT FROM keyed d WHERE d.workflow_id = r.id AND d.held_until IS NOT NULL OFFSET 0) AS frees
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id) r
 CROSS JOIN LATERAL (SELECT i.number, i.start FROM messages i
                      WHERE i.workflow_id = r.id AND i.node = 1 AND i.taken_by IS NULL AND i.start IS NOT NULL AND i.number <> ALL(@taken::int8[])
                      ORDER BY i.number + 0 LIMIT 1) m;

-- name: ReadMail :many
-- The oldest unread messages of each signal, in their order. Beyond the first of a signal and so many bytes, they come without a body.
WITH RECURSIVE signals AS (
    (SELECT m.signal FROM messages m WHERE m.workflow_id = @id AND m.node = @node AND m.taken_by IS NULL ORDER BY m.signal LIMIT 1)
    UNION ALL
    SELECT (SELECT m.signal FROM messages m WHERE m.workflow_id = @id AND m.node = @node AND m.taken_by IS NULL AND m.signal > s.signal ORDER BY m.signal LIMIT 1)
      FROM signals s WHERE s.signal IS NOT NULL
)
SELECT m.number, m.signal, m.sent_at,
       (CASE WHEN row_number() OVER (PARTITION BY m.signal ORDER BY m.number) = 1 OR sum(m.size) OVER (ORDER BY m.number) <= @bytes::int8 THEN m.body END)::bytea AS body
  FROM signals s
 CROSS JOIN LATERAL (SELECT i.number, i.signal, i.sent_at, i.size, i.body FROM messages i
                      WHERE i.workflow_id = @id AND i.node = @node AND i.signal = s.signal AND i.taken_by IS NULL ORDER BY i.number LIMIT @max_rows) m
 ORDER BY m.number;

-- name: MessageFate :many
-- passed: the flow has received another message since.
SELECT m.workflow_id, m.taken_by, m.reply, m.rejected,
       EXISTS (SELECT FROM jobs j WHERE j.workflow_id = m.workflow_id AND j.node = m.node) AS open,
       (CASE WHEN m.taken_by IS NULL OR m.reply IS NOT NULL THEN false
             ELSE m.taken_by < 0 OR EXISTS (SELECT FROM messages l WHERE l.workflow_id = m.workflow_id AND l.node = m.node AND l.taken_by > m.taken_by) END)::bool AS passed
  FROM messages m WHERE m.scope = @scope AND m.signal = @signal AND m.id = @id;
