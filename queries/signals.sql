-- Signals, and the nodes that wait for them. Whoever ends a wait has locked its workflow
-- first, in an earlier statement; so has whoever releases it. So a signal finds the wait
-- open, or is found by whoever releases it.

-- name: LockGraph :many
SELECT w.state FROM workflows w WHERE w.id = @id FOR UPDATE;

-- The node that a signal is for. State 2: it has ended.
-- name: WaitingNode :many
SELECT j.route, j.state, OutcomeNone()::int2 AS outcome, j.args, ''::text AS error, 0::int4 AS flags FROM jobs j WHERE j.workflow_id = @id AND j.node = @node
UNION ALL
SELECT f.route, StateEnded()::int2, f.outcome, f.args, COALESCE(f.error, '')::text, COALESCE(f.flags, 0)::int4 FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = @node;

-- name: KeepSignals :exec
INSERT INTO signals (rejected, workflow_id, node, body, sent_by)
SELECT @rejected::bool, unnest(@ids::uuid[]), unnest(@nodes::int4[]), unnest(@bodies::bytea[]), unnest(@senders::text[])
ON CONFLICT DO NOTHING;

-- name: AuditSignals :exec
INSERT INTO audit (workflow_id, node, action, author)
SELECT r.id, r.node, 'signal', nullif(r.sender, '')
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@senders::text[]) AS sender) r;

-- An answer uses up all links to its question. They still show that answer, until a retry asks again.
-- name: TakeSignal :many
WITH taken AS (
    DELETE FROM signals s WHERE s.workflow_id = @id AND s.node = @node RETURNING s.rejected, s.body, s.sent_by
), used_up AS (
    UPDATE links l SET used = true WHERE l.workflow_id = @id AND l.node = @node AND EXISTS (SELECT FROM taken)
)
SELECT rejected, body, sent_by FROM taken;

-- name: KeptSignal :many
SELECT rejected, body FROM signals WHERE workflow_id = @id AND node = @node;

-- What a node that has succeeded was sent.
-- name: TakenSignal :one
SELECT coalesce(p.body, f.result, '')::bytea FROM finished_jobs f
  LEFT JOIN payloads p ON f.flags & FlagResultInPayloads() <> 0 AND p.workflow_id = @id AND p.node = @node AND p.slot = 1
 WHERE f.workflow_id = @id AND f.node = @node;

-- Nodes begin a new life: what was kept for the one before goes, and the record says so.
-- name: DropSignals :exec
WITH dropped AS (
    DELETE FROM signals s WHERE s.workflow_id = @id AND s.node = ANY(@nodes::int4[]) RETURNING s.workflow_id, s.node, s.sent_by
)
INSERT INTO audit (workflow_id, node, action, note)
SELECT d.workflow_id, d.node, 'signal dropped', 'it was sent before the retry' || CASE WHEN d.sent_by <> '' THEN ', by ' || d.sent_by ELSE '' END FROM dropped d;

-- name: DropLinks :exec
DELETE FROM links WHERE workflow_id = @id AND node = ANY(@nodes::int4[]);

-- name: DropUsedLinks :exec
DELETE FROM links WHERE workflow_id = @id AND node = ANY(@nodes::int4[]) AND used;

-- name: SetError :exec
UPDATE finished_jobs f SET entered = coalesce(f.entered, f.xmin), error = @error::text WHERE f.workflow_id = @id AND f.node = @node;

-- Kept signals of some workflows whose nodes wait now.
-- name: SignalsWaitedFor :many
SELECT s.workflow_id, s.node FROM signals s JOIN jobs j ON j.workflow_id = ANY(ARRAY[s.workflow_id]) AND j.node = s.node
 WHERE s.workflow_id = ANY(@ids::uuid[]) AND j.state + 0 = StateReleased();

-- The same of all workflows, from one on.
-- name: AllSignalsWaitedFor :many
SELECT s.workflow_id, s.node FROM signals s JOIN jobs j ON j.workflow_id = ANY(ARRAY[s.workflow_id]) AND j.node = s.node
 WHERE (s.workflow_id, s.node) > (@id::uuid, @node::int4) AND j.state + 0 = StateReleased()
 ORDER BY s.workflow_id, s.node LIMIT @max_rows;

-- name: AddLink :exec
INSERT INTO links (workflow_id, node, hash, made_for) VALUES (@id, @node, @hash, @made_for);

-- name: FindLink :many
SELECT workflow_id, node, made_for FROM links WHERE hash = @hash;

-- name: UseLink :execrows
UPDATE links SET used = true WHERE workflow_id = @id AND node = @node AND hash = @hash AND NOT used;

-- Approvals that people are asked for, the most urgent first. All have the key '' and
-- the priority 1, so the ready index has them in this order.
-- name: OpenApprovals :many
SELECT j.workflow_id, j.node, j.run_at, COALESCE(j.flags, 0)::int4 AS flags, j.args, COALESCE(j.name, '')::text AS name, COALESCE(w.name, '')::text AS workflow
  FROM jobs j CROSS JOIN LATERAL (SELECT i.name FROM workflows i WHERE i.id = j.workflow_id LIMIT 1) w
 WHERE j.state = StateReleased() AND j.route = -3 AND j.key = '' AND j.priority = 1
   AND (j.run_at, j.workflow_id, j.node >> 6) >= (@run_at::timestamptz, @id::uuid, @node::int4 >> 6)
   AND (j.run_at, j.workflow_id, j.node) > (@run_at, @id, @node)
 ORDER BY j.run_at, j.workflow_id, j.node >> 6, j.node LIMIT @max_rows;

-- Those of some nodes that wait for a signal, or will, and have none kept for them. The route is model.RouteSignal.
-- name: UnsignalledNodes :many
SELECT (r.ord)::int4 AS ord, j.state, j.args
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r,
       LATERAL (SELECT j.route, j.state, j.args FROM jobs j WHERE j.workflow_id = r.id AND j.node = r.node OFFSET 0) j
 WHERE j.route = -1 AND NOT EXISTS (SELECT 1 FROM signals s WHERE s.workflow_id = r.id AND s.node = r.node OFFSET 0);
