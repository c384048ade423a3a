-- The outbox. Whoever adds or removes the row of a call holds the lock of its flow. Only the leader's one loop delivers.

-- name: PutDeliveries :exec
INSERT INTO outbox (lane, workflow_id, node, place, parent, undo, author, restriction, body)
SELECT hashtextextended(r.lane || coalesce(r.id::text || '/' || r.parent, ''), 0), r.id, r.node, r.place, r.parent, r.undo, r.author, r.restriction, r.body
  FROM (SELECT a.*, CASE WHEN a.to_parent THEN heddle_parent_flow(a.id, a.node) END AS parent
          FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@places::int4[]) AS place, unnest(@lanes::text[]) AS lane,
                       unnest(@to_parents::bool[]) AS to_parent, unnest(@undos::bool[]) AS undo, unnest(@authors::text[]) AS author,
                       unnest(@restrictions::bytea[]) AS restriction, unnest(@bodies::bytea[]) AS body) a OFFSET 0) r
ON CONFLICT DO NOTHING;

-- name: CancelDeliveries :exec
UPDATE outbox o SET cancelled = true
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@places::int4[]) AS place) r
 WHERE o.workflow_id = ANY(ARRAY[r.id]) AND o.node = r.node AND o.place = r.place;

-- name: AnsweredDeliveries :many
-- Which of these calls are no longer in the outbox.
SELECT (r.ord)::int4 AS ord
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@places::int4[]) AS place) r
 WHERE NOT EXISTS (SELECT FROM outbox o WHERE o.workflow_id = r.id AND o.node = r.node AND o.place = r.place OFFSET 0);

-- name: DueDeliveries :many
-- The oldest rows that are not delayed, from a number on: as many as begin within so many bytes. behind: an earlier row of the lane is delayed.
-- gives_up: the sender no longer waits for room. Its flags say that it was cancelled with force, or is stopping.
SELECT o.number, o.lane, o.workflow_id, coalesce(o.node, 0)::int4 AS node, coalesce(o.parent, 0)::int4 AS parent,
       coalesce(o.delivered_to, '')::text AS delivered_to, o.author, o.restriction, o.body,
       coalesce((SELECT e.number FROM outbox e WHERE e.delayed AND e.lane >= o.lane AND e.lane <= o.lane ORDER BY e.lane, e.number LIMIT 1) < o.number, false)::bool AS behind,
       (o.workflow_id IS NOT NULL AND (o.cancelled OR NOT EXISTS (
            SELECT FROM jobs j WHERE j.workflow_id = o.workflow_id AND j.node = o.node AND j.flags & FlagCancelled() = 0 AND (o.undo OR j.flags & FlagStopping() = 0) OFFSET 0)))::bool AS gives_up,
       ((SELECT s.number FROM submissions s WHERE s.part = 0 AND s.number >= @inbox_first::int8 ORDER BY s.number LIMIT 1) IS NOT NULL)::bool AS inbox_has_rows
  FROM (SELECT d.*, sum(octet_length(d.body)) OVER (ORDER BY d.number) - octet_length(d.body) AS before
          FROM (SELECT * FROM outbox i WHERE NOT i.delayed AND i.number >= @first::int8 ORDER BY i.number LIMIT @max_rows) d) o
 WHERE o.before < @bytes::int8 ORDER BY o.number;

-- name: MarkDelivered :execrows
-- Each row moves into a lane of its own, so that it holds up no other while it waits for the lock of its sender.
UPDATE outbox o SET delivered_to = r.address, lane = o.number, body = ''
  FROM (SELECT unnest(@numbers::int8[]) AS number, unnest(@addresses::text[]) AS address) r
 WHERE o.number = ANY(ARRAY[r.number]) AND o.delivered_to IS NULL;

-- name: LockDeliveries :many
-- Rows that are about to be answered, with their calls. If the sender has ended, its row is locked against a retry.
SELECT o.number, coalesce(o.delivered_to, '')::text AS delivered_to, now()::timestamptz AS now,
       (SELECT c.body FROM calls c WHERE c.workflow_id = o.workflow_id AND c.node = o.node AND c.place = o.place)::bytea AS call,
       EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = o.workflow_id AND f.node = o.node FOR KEY SHARE SKIP LOCKED) AS sender_ended
  FROM outbox o WHERE o.number = ANY(@numbers::int8[]) FOR UPDATE OF o SKIP LOCKED;

-- name: AnswerCalls :exec
UPDATE calls c SET body = r.body
  FROM (SELECT unnest(@numbers::int8[]) AS number, unnest(@bodies::bytea[]) AS body) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.place FROM outbox i WHERE i.number = r.number LIMIT 1) o
 WHERE c.workflow_id = ANY(ARRAY[o.workflow_id]) AND c.node = o.node AND c.place = o.place;

-- name: RemoveDeliveries :exec
DELETE FROM outbox WHERE number = ANY(@numbers::int8[]);

-- name: DelayDeliveries :exec
UPDATE outbox SET delayed = true WHERE number = ANY(@numbers::int8[]);

-- name: ResumeLanes :exec
-- The next rows of lanes that are moving again become due.
UPDATE outbox SET delayed = false
 WHERE number = ANY(ARRAY(SELECT n.number FROM (SELECT unnest(@lanes::int8[]) AS lane) r
                           CROSS JOIN LATERAL (SELECT i.number FROM outbox i WHERE i.delayed AND i.lane >= r.lane AND i.lane <= r.lane
                                                ORDER BY i.lane, i.number LIMIT @max_rows) n));

-- name: ResumeDelayed :execrows
-- The first row of each lane becomes due, and so do those whose senders give up, as in DueDeliveries.
UPDATE outbox SET delayed = false
 WHERE number = ANY((SELECT heddle_first_delayed()) || ARRAY(
        SELECT o.number FROM outbox o
         WHERE o.delayed AND o.workflow_id IS NOT NULL AND (o.cancelled OR NOT EXISTS (
                SELECT FROM jobs j WHERE j.workflow_id = o.workflow_id AND j.node = o.node AND j.flags & FlagCancelled() = 0 AND (o.undo OR j.flags & FlagStopping() = 0) OFFSET 0))));

-- name: UsedRunIDs :many
SELECT (r.id)::uuid AS id FROM (SELECT unnest(@ids::uuid[]) AS id) r
 WHERE EXISTS (SELECT FROM workflows w WHERE w.id = r.id OFFSET 0) OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = r.id OFFSET 0)
    OR EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id OFFSET 0) OR EXISTS (SELECT FROM keyed d WHERE d.workflow_id = r.id OFFSET 0)
    OR EXISTS (SELECT FROM submissions s WHERE s.workflow_id = r.id OFFSET 0);
