-- The mailboxes of flows. Whoever writes holds the lock of the flow, as in flows.sql.
-- Unread messages lie under heddle_mailbox(run, node), and all others under the id of their run.
-- The statements that run for every message inline that function, because calling it costs more than its lookup.
-- A signal is written as a range from its oldest message on. With "=", the planner may take the primary key, and walk
-- through the messages of all other signals.

-- name: FindAddressees :many
-- Whom messages are for, by a run or by a unique key, and whether they were posted before. Node 0 is a flow that was
-- submitted alone, or with SubmitAfter; graph_flags then has FlagFlow. holds: the run has the key, perhaps before it is created.
-- Both flags have no other bit, so that the row stays the same from one message to the next.
SELECT a.ord, t.id AS run, s.scope, k.work,
       (k.workflow_id IS NOT NULL AND (k.expires_at IS NULL OR k.expires_at > now() OR j.flags IS NOT NULL))::bool AS holds,
       (coalesce(j.flags, f.flags, 0) & FlagFlow())::int4 AS flags, (j.node IS NOT NULL)::bool AS open, (f.node IS NOT NULL)::bool AS ended,
       (w.id IS NOT NULL)::bool AS graph,
       (CASE WHEN a.node = 0 AND w.flags & FlagFlow() = 0 AND heddle_is_job_after_run(t.id) THEN FlagFlow() ELSE coalesce(w.flags, 0) & FlagFlow() END)::int4 AS graph_flags,
       (CASE WHEN m.workflow_id IS NOT NULL THEN heddle_mailbox_run(m.workflow_id) END)::uuid AS posted_to
  FROM (SELECT unnest(@ords::int4[])::int4 AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@keys::text[]) AS key,
               unnest(@signals::text[]) AS signal, unnest(@messages::text[]) AS message) a
  LEFT JOIN unique_keys k ON a.key <> '' AND k.key = a.key
 CROSS JOIN LATERAL (SELECT (CASE WHEN a.key <> '' THEN k.workflow_id
                                  -- An open run is the last of its chain, which saves the call of the function.
                                  WHEN a.node > 1 OR EXISTS (SELECT FROM jobs i WHERE i.workflow_id = a.id AND i.node = 1 OFFSET 0) THEN a.id
                                  ELSE heddle_last_run(a.id) END)::uuid AS id,
                            greatest(a.node, 1) AS node OFFSET 0) t
  LEFT JOIN jobs j ON j.workflow_id = ANY(ARRAY[t.id]) AND j.node = t.node
  LEFT JOIN LATERAL (SELECT i.node, i.flags FROM finished_jobs i WHERE j.node IS NULL AND i.workflow_id = t.id AND i.node = t.node LIMIT 1) f ON true
  LEFT JOIN workflows w ON w.id = ANY(ARRAY[t.id])
 CROSS JOIN LATERAL (SELECT (t.node || '/' || coalesce('key ' || nullif(a.key, ''), (SELECT 'key ' || d.key FROM keyed d WHERE d.workflow_id = t.id AND d.run = t.id),
                                                       (SELECT x.origin::text FROM flows x WHERE x.workflow_id = t.id AND x.node = t.node), t.id::text))::text AS scope OFFSET 0) s
  LEFT JOIN LATERAL (SELECT i.workflow_id FROM messages i WHERE i.scope = s.scope COLLATE "C" AND i.signal = a.signal AND i.id = a.message LIMIT 1) m ON true;

-- name: MailboxSizes :many
SELECT (r.id)::uuid AS id, (r.node)::int4 AS node, b.signal, b.messages, b.bytes
  FROM (SELECT a.id, a.node, coalesce((SELECT x.mailbox FROM flows x WHERE x.workflow_id = a.id AND x.node = a.node), a.id) AS box
          FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) a OFFSET 0) r
  JOIN mailboxes b ON b.workflow_id = ANY(ARRAY[r.box]) AND b.node = r.node;

-- name: LockedRuns :many
-- Locks those of these runs that nobody else has locked, and returns the others.
SELECT (r.id)::uuid AS id FROM (SELECT unnest(@ids::uuid[]) AS id) r
 WHERE EXISTS (SELECT FROM workflows w WHERE w.id = r.id OFFSET 0)
       AND NOT EXISTS (SELECT FROM workflows w WHERE w.id = r.id FOR UPDATE SKIP LOCKED)
    OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.id AND j.node = 1 AND j.flags & FlagFlow() <> 0 OFFSET 0)
       AND NOT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.id AND j.node = 1 FOR UPDATE SKIP LOCKED);

-- name: PutMessages :exec
-- A route of 0 says that the message starts no run.
INSERT INTO messages (workflow_id, node, size, signal, scope, id, sent_by, body, follows_key,
                      start, start_route, start_priority, start_attempts, start_at, start_key, start_opts, headers, typed)
SELECT coalesce((SELECT x.mailbox FROM flows x WHERE x.workflow_id = r.workflow_id AND x.node = r.node), r.workflow_id),
       r.node, octet_length(r.body), r.signal, r.scope, r.id, r.sent_by, r.body, r.follows_key,
       r.start, nullif(r.route, 0), nullif(r.priority, 0), nullif(r.attempts, 0), r.run_at, nullif(r.key, ''), r.opts, r.headers, r.typed
  FROM (SELECT unnest(@workflow_ids::uuid[]) AS workflow_id, unnest(@nodes::int4[]) AS node, unnest(@signals::text[]) AS signal, unnest(@scopes::text[]) AS scope,
               unnest(@ids::text[]) AS id, unnest(@senders::text[]) AS sent_by, unnest(@bodies::bytea[]) AS body, unnest(@follow_keys::bool[]) AS follows_key,
               unnest(@starts::bytea[]) AS start, unnest(@routes::int4[]) AS route, unnest(@priorities::int2[]) AS priority, unnest(@attempts::int2[]) AS attempts,
               unnest(@run_ats::timestamptz[]) AS run_at, unnest(@keys::text[]) AS key, unnest(@opts::bytea[]) AS opts, unnest(@headers::bytea[]) AS headers,
               unnest(@typed::bool[]) AS typed) r;

-- name: TakeMessages :exec
UPDATE messages m SET workflow_id = r.id, taken_by = r.place, stays_open = r.stays_open, start = NULL, start_route = NULL, start_opts = NULL, follows_key = false
  FROM (SELECT a.*, coalesce((SELECT x.mailbox FROM flows x WHERE x.workflow_id = a.id AND x.node = a.node), a.id) AS box
          FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@numbers::int8[]) AS number, unnest(@places::int4[]) AS place,
                       unnest(@stay_open::bool[]) AS stays_open) a OFFSET 0) r
 WHERE m.workflow_id = ANY(ARRAY[r.box]) AND m.node = r.node AND m.number = r.number AND m.taken_by + 0 IS NULL;

-- name: PutReplies :many
-- A message that is rejected without having been received leaves the mailbox. Unless its place is -1, the round has
-- also received the message, and this statement does the work of TakeMessages for it.
UPDATE messages m SET workflow_id = r.id, reply = r.reply, rejected = r.rejected, taken_by = coalesce(m.taken_by, r.place), reply_calls = nullif(r.calls, 0),
                      stays_open = CASE WHEN m.taken_by IS NULL THEN r.stays_open ELSE m.stays_open END,
                      error_codes = nullif(r.error_codes, ''), start = NULL, start_route = NULL, start_opts = NULL, follows_key = false
  FROM (SELECT a.*, heddle_mailbox(a.id, a.node) AS box
          FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@numbers::int8[]) AS number,
                       unnest(@replies::bytea[]) AS reply, unnest(@rejected::bool[]) AS rejected, unnest(@calls::int4[]) AS calls,
                       unnest(@error_codes::text[]) AS error_codes, unnest(@places::int4[]) AS place, unnest(@stay_open::bool[]) AS stays_open) a OFFSET 0) r
 WHERE m.workflow_id = ANY(ARRAY[r.id, r.box]) AND m.node = r.node AND m.number = r.number AND (m.taken_by IS NOT NULL OR r.rejected OR r.place >= 0) AND m.reply IS NULL
RETURNING (r.ord)::int4 AS ord, m.scope, m.signal, m.id;

-- name: DropStarts :exec
-- Of flows that are cancelled: what they leave unread reaches no other run.
UPDATE messages m SET start = NULL, start_route = NULL, start_opts = NULL, follows_key = false
  FROM (SELECT a.node, heddle_mailbox(a.id, a.node) AS box FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) a OFFSET 0) r
 WHERE m.workflow_id = ANY(ARRAY[r.box]) AND m.node = r.node AND m.taken_by + 0 IS NULL AND (m.start IS NOT NULL OR m.follows_key);

-- name: HaveMail :many
-- Which of these flows have an unread message of the signal, apart from those that are being taken.
SELECT (r.ord)::int4 AS ord
  FROM (SELECT a.*, coalesce((SELECT x.mailbox FROM flows x WHERE x.workflow_id = a.id AND x.node = a.node), a.id) AS box
          FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@signals::text[]) AS signal) a OFFSET 0) r
  JOIN mailboxes b ON b.workflow_id = ANY(ARRAY[r.box]) AND b.node = r.node AND b.signal = r.signal
 CROSS JOIN LATERAL (SELECT FROM messages m
                      WHERE m.workflow_id = r.box AND m.node = r.node AND m.taken_by IS NULL AND (m.signal, m.number) >= (b.signal, b.oldest) AND m.signal <= b.signal
                        AND m.number <> ALL(@taken::int8[])
                      ORDER BY m.signal, m.number LIMIT 1) m;

-- name: DroppedMessages :many
-- Which of these rounds receive a message that somebody has dropped or redirected since they read it.
SELECT (r.ord)::int4 AS ord
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@numbers::int8[]) AS number) r
  JOIN messages m ON m.workflow_id = ANY(ARRAY[r.id]) AND m.node = r.node AND m.number = r.number
 WHERE m.taken_by + 0 = -1 AND m.rejected;

-- name: FirstStarts :many
-- For flows that were submitted alone: the first unread message that asks for a start, apart from those that are being taken.
-- There is none if a run of the same flow is waiting for the unique key, because PassKeys gives the messages to that one.
-- held: the run keeps its key after its end. frees: unless it fails.
SELECT (r.ord)::int4 AS ord, m.number, m.start,
       EXISTS (SELECT FROM unique_keys k WHERE k.workflow_id = r.id AND k.expires_at > now() OFFSET 0) AS held,
       EXISTS (SELECT FROM keyed d WHERE d.workflow_id = r.id AND d.held_until IS NOT NULL OFFSET 0) AS frees,
       m.start_route, m.start_priority, m.start_attempts, m.start_at, m.start_key, m.start_opts
  FROM (SELECT a.ord, a.id, heddle_mailbox(a.id, 1) AS box FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id) a OFFSET 0) r
 CROSS JOIN LATERAL (SELECT i.* FROM mailboxes b
                      CROSS JOIN LATERAL (SELECT u.number, u.start, u.start_route, u.start_priority, u.start_attempts, u.start_at, u.start_key, u.start_opts
                                            FROM messages u
                                           WHERE u.workflow_id = r.box AND u.node = 1 AND u.taken_by IS NULL AND (u.signal, u.number) >= (b.signal, b.oldest) AND u.signal <= b.signal
                                             AND u.start IS NOT NULL AND u.number <> ALL(@taken::int8[])
                                           ORDER BY u.signal, u.number LIMIT 1) i
                      WHERE b.workflow_id = r.box AND b.node = 1 AND b.starts > 0
                      ORDER BY i.number LIMIT 1) m
 WHERE NOT EXISTS (SELECT FROM unique_keys k
                    WHERE k.workflow_id = r.id AND k.work = (SELECT d.work FROM keyed d WHERE d.workflow_id = k.next_id) OFFSET 0);

-- name: HandOverMailboxes :exec
-- Flows that were submitted alone leave unread messages to their next runs: everything, or those that ask for a start, or
-- those that follow the key. The first time, these move into a mailbox of their own. From then on, that mailbox changes
-- hands, and only the messages that stay behind are written.
WITH r AS MATERIALIZED (
    SELECT a.*, (CASE WHEN a.box <> a.id THEN a.box ELSE ('ff' || substr(a.next::text, 3))::uuid END)::uuid AS target
      FROM (SELECT u.*, heddle_mailbox(u.id, 1) AS box
              FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nexts::uuid[]) AS next, unnest(@everything::bool[]) AS everything,
                           unnest(@starts::bool[]) AS starts, unnest(@followers::bool[]) AS followers) u OFFSET 0) a
     WHERE EXISTS (SELECT FROM mailboxes b WHERE b.workflow_id = a.box AND b.node = 1 OFFSET 0)
), moved AS (
    UPDATE messages m SET workflow_id = own.target
      FROM (SELECT * FROM r WHERE r.box = r.id OFFSET 0) own
     WHERE m.workflow_id = ANY(ARRAY[own.id]) AND m.node + 0 = 1 AND m.taken_by + 0 IS NULL
       AND (own.everything OR own.starts AND m.start IS NOT NULL OR own.followers AND m.follows_key)
), stayed AS (
    UPDATE messages m SET workflow_id = mixed.id
      FROM (SELECT r.id, r.box, r.starts, r.followers, b.signal, b.oldest
              FROM r JOIN mailboxes b ON b.workflow_id = ANY(ARRAY[r.box]) AND b.node + 0 = 1
             WHERE r.box <> r.id AND NOT r.everything AND (b.starts < b.messages OR NOT r.starts) OFFSET 0) mixed
     WHERE m.workflow_id = ANY(ARRAY[mixed.box]) AND m.node + 0 = 1 AND m.signal || '' = mixed.signal AND m.number >= mixed.oldest
       AND NOT (mixed.starts AND m.start IS NOT NULL OR mixed.followers AND m.follows_key)
), given AS (
    UPDATE flows x SET mailbox = NULL FROM r WHERE x.workflow_id = ANY(ARRAY[r.id]) AND x.node + 0 = 1 AND r.box <> r.id
)
INSERT INTO flows (workflow_id, node, mailbox) SELECT r.next, 1, r.target FROM r WHERE r.target <> r.next
ON CONFLICT (workflow_id, node) DO UPDATE SET mailbox = excluded.mailbox;

-- name: SpendStarts :exec
-- These messages have started the runs that have them now, and start no other.
UPDATE messages m SET start = NULL, start_route = NULL, start_opts = NULL
  FROM (SELECT a.number, 1 AS node, heddle_mailbox(a.id, 1) AS box FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@numbers::int8[]) AS number) a OFFSET 0) r
 WHERE m.workflow_id = ANY(ARRAY[r.box]) AND m.node = r.node AND m.number = r.number;

-- name: FailedRunsWithMail :many
-- For new runs of flows: the run that had their unique key before, if that is of the same flow, has failed by itself
-- and has left messages unread. A mailbox that is full stays where it is, or it would grow with each failure.
SELECT (r.id)::uuid AS id, previous.workflow_id AS failed
  FROM (SELECT unnest(@ids::uuid[]) AS id) r
 CROSS JOIN LATERAL (SELECT d.key, d.work FROM keyed d WHERE d.workflow_id = r.id LIMIT 1) own
 CROSS JOIN LATERAL (SELECT d.workflow_id, d.work FROM keyed d WHERE d.key = own.key AND d.run = d.workflow_id AND d.workflow_id <> r.id
                        AND d.never_held IS NOT TRUE ORDER BY d.workflow_id DESC LIMIT 1) previous
 CROSS JOIN LATERAL (SELECT sum(b.messages) AS messages, sum(b.bytes) AS bytes
                       FROM mailboxes b WHERE b.workflow_id = heddle_mailbox(previous.workflow_id, 1) AND b.node = 1) unread
 WHERE previous.work = own.work AND unread.messages < @max_messages::int8 AND unread.bytes < @max_bytes::int8
   AND EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = previous.workflow_id AND f.node = 1 AND f.outcome + 0 = OutcomeFailed() AND f.flags & FlagOverdue() = 0 OFFSET 0);

-- name: ReadMail :many
-- For each flow, the oldest unread messages of each signal, in their order. Beyond the first of a signal and so many bytes, they come without a body.
SELECT m.number, m.signal, m.sent_at,
       (CASE WHEN row_number() OVER (PARTITION BY r.ord, m.signal ORDER BY m.number) = 1
                  OR sum(m.size) OVER (PARTITION BY r.ord ORDER BY m.number) <= @bytes::int8 THEN m.body END)::bytea AS body,
       m.headers, m.typed, (r.ord)::int4 AS ord
  FROM (SELECT a.ord, a.node, coalesce((SELECT x.mailbox FROM flows x WHERE x.workflow_id = a.id AND x.node = a.node), a.id) AS box
          FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) a OFFSET 0) r
  JOIN mailboxes b ON b.workflow_id = ANY(ARRAY[r.box]) AND b.node = r.node
 CROSS JOIN LATERAL (SELECT i.number, i.signal, i.sent_at, i.size + coalesce(octet_length(i.headers), 0) AS size, i.body, i.headers, i.typed FROM messages i
                      WHERE i.workflow_id = r.box AND i.node = r.node AND i.taken_by IS NULL AND (i.signal, i.number) >= (b.signal, b.oldest) AND i.signal <= b.signal
                      ORDER BY i.signal, i.number LIMIT @max_rows) m
 ORDER BY r.ord, m.number;

-- name: MessageFate :many
-- open: its flow has not ended; that may still lie in the inbox. passed: the flow has begun anew since, or it has
-- received a newer message and this one does not stay open. It may also have received an older one, of another signal. That
-- shows in later_receives, without a walk through all its messages. The bytes 18 07 encode the type of such a call.
SELECT own.run::uuid AS workflow_id, m.taken_by, m.reply, m.rejected, coalesce(m.error_codes, '')::text AS error_codes,
       (EXISTS (SELECT FROM jobs j WHERE j.workflow_id = own.run AND j.node = m.node) OR EXISTS (SELECT FROM submissions s WHERE s.workflow_id = own.run))::bool AS open,
       coalesce(m.reply IS NULL AND m.taken_by < 0 OR newer.number IS NOT NULL, false)::bool AS passed,
       ARRAY(SELECT c.body FROM calls c
              WHERE own.may_pass AND newer.number IS NULL AND c.workflow_id = m.workflow_id AND c.node = m.node AND c.place > m.taken_by
                AND position('\x1807'::bytea IN substr(c.body, 1, 256)) > 0 ORDER BY c.place)::bytea[] AS later_receives
  FROM messages m
 CROSS JOIN LATERAL (SELECT heddle_mailbox_run(m.workflow_id) AS run, m.taken_by >= 0 AND m.reply IS NULL AND NOT m.stays_open AS may_pass OFFSET 0) own
  LEFT JOIN LATERAL (SELECT l.number FROM messages l
                      WHERE own.may_pass AND l.workflow_id = m.workflow_id AND l.node = m.node AND l.number > m.number AND l.taken_by > m.taken_by
                      ORDER BY l.number LIMIT 1) newer ON true
 WHERE m.scope = @scope AND m.signal = @signal AND m.id = @id;
