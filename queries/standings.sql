-- Where open flows stand. The migration that adds the view standings explains its columns and the names of groups.
-- "state = 0 OR attempt > 0" lets a statement use the index of the groups.

-- name: CallsToStandAt :many
-- For each flow, the calls among which is the one that it stands at: the last one, the small ones shortly before it, and
-- that of a node. An open node has the name of its call, which saves the walk back to an early one.
SELECT (r.ord)::int4 AS ord, coalesce(c.child, 0)::int4 AS child, c.body::bytea AS body
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@children::int4[]) AS child) r
 CROSS JOIN LATERAL (
       SELECT l.child, l.body
         FROM (SELECT i.child, i.body, row_number() OVER (ORDER BY i.place DESC) AS n
                 FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node ORDER BY i.place DESC LIMIT 20) l
        WHERE l.n = 1 OR l.child IS NULL AND octet_length(l.body) <= 4096
       UNION ALL
       (SELECT o.child, o.body
          FROM (SELECT n.child, n.body
                  FROM (SELECT j.name FROM jobs j WHERE j.workflow_id = r.id AND j.node = r.child
                        UNION ALL
                        SELECT b.name FROM batches b WHERE b.workflow_id = r.id AND b.node = r.child) own
                 CROSS JOIN LATERAL (SELECT i.child, i.body FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node AND i.name = own.name COLLATE "C" LIMIT 1) n
                UNION ALL
                (SELECT i.child, i.body FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node AND i.child = r.child ORDER BY i.place DESC LIMIT 1)) o
         WHERE r.child > 0 AND o.child = r.child LIMIT 1)) c;

-- name: FlowsWithoutStanding :many
SELECT j.workflow_id, j.node, j.turn, coalesce(j.writes, 0)::int4 AS writes, (j.state = StateBlocked())::bool AS parked, coalesce(j.need, 0)::int4 AS need, j.listens
  FROM routes r
 CROSS JOIN LATERAL (SELECT s.workflow_id, s.node FROM standings s
                      WHERE s.route = r.id AND s.stand_group = '0' AND (s.state = StateBlocked() OR s.attempt > 0) ORDER BY s.stand_since LIMIT @max_rows::int4) f
  JOIN jobs j ON j.workflow_id = ANY(ARRAY[f.workflow_id]) AND j.node = f.node
 WHERE r.kind LIKE 'flow:%' LIMIT @max_rows::int4;

-- name: PutStandings :execrows
-- It leaves out the flows that have moved on, and waits for no lock, so it needs none on their workflows.
UPDATE jobs j
   SET entered = coalesce(j.entered, j.xmin), stand_turn = j.turn, stand_writes = coalesce(j.writes, 0),
       stand_call = r.call, stand_for = r.waits, stand_undoing = r.undoing, stand_since = least(r.since, now())
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn, unnest(@writes::int4[]) AS writes,
               unnest(@calls::text[]) AS call, unnest(@waits::int2[]) AS waits, unnest(@undoing::bool[]) AS undoing, unnest(@since::timestamptz[]) AS since) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node
                        AND i.turn = r.turn AND coalesce(i.writes, 0) = r.writes FOR NO KEY UPDATE SKIP LOCKED) locked
 WHERE j.workflow_id = ANY(ARRAY[locked.workflow_id]) AND j.node = locked.node;

-- name: StandingsOf :many
-- Of those among some jobs that are open flows. ord counts from 1.
SELECT r.ord::int4 AS ord, s.call, s.undoing, s.waiting_for, s.since, coalesce(s.flags, 0)::int4 AS flags, s.listens,
       coalesce((SELECT left(a.error, 2000) FROM attempts a
                  WHERE @with_errors::bool AND s.waiting_for IN (4, 8) AND a.workflow_id = r.id
                    AND a.workflow_id BETWEEN @first::uuid AND @last::uuid AND a.node = coalesce(nullif(s.failing_node, 0), r.node)
                    AND (a.how = 1 OR s.waiting_for = 4 AND a.how IN (2, 5))
                  ORDER BY a.turn DESC LIMIT 1), '')::text AS error
  FROM (SELECT generate_subscripts(@nodes::int4[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  JOIN standings s ON s.workflow_id = ANY(ARRAY[r.id]) AND s.node = r.node;

-- name: FlowKindRoutes :many
SELECT id, kind FROM routes WHERE kind LIKE 'flow:%' AND (@kind::text = '' OR kind = @kind);

-- name: StandGroups :many
-- The groups of some routes. Each reason has a bound of its own, so that calls whose names come from data do not hide stuck flows.
WITH RECURSIVE found AS (
    SELECT r.route::int4 AS route, d.digit::int4 AS digit, n.stand_group::text AS name, 1 AS nth
      FROM (SELECT unnest(@routes::int4[]) AS route) r
     CROSS JOIN (SELECT generate_series(0, 9) AS digit) d
     CROSS JOIN LATERAL (SELECT s.stand_group FROM standings s
                          WHERE s.route = r.route AND s.stand_group >= d.digit::text AND s.stand_group < chr(ascii('1') + d.digit) AND (s.state = StateBlocked() OR s.attempt > 0)
                          ORDER BY s.stand_group LIMIT 1) n
    UNION ALL
    SELECT f.route, f.digit, n.stand_group::text, f.nth + 1
      FROM found f
     CROSS JOIN LATERAL (SELECT s.stand_group FROM standings s
                          WHERE s.route = f.route AND s.stand_group > f.name AND s.stand_group < chr(ascii('1') + f.digit) AND (s.state = StateBlocked() OR s.attempt > 0)
                          ORDER BY s.stand_group LIMIT 1) n
     WHERE f.nth <= @most::int4
)
SELECT route, name, (nth > @most::int4)::bool AS beyond_bound FROM found;

-- name: CountStandGroups :many
-- Counts the flows of each group that have stood longest. A group without a name stands for the flows of its route
-- that are not in the index of groups. ord counts from 1. example is a job's id.
SELECT g.ord::int4 AS ord, n.call::text AS call, n.undoing::bool AS undoing, n.waiting_for::int2 AS waiting_for, n.flows::int8 AS flows,
       n.oldest::timestamptz AS oldest, n.ids[1]::uuid AS example_id, n.nodes[1]::int4 AS example_node
  FROM (SELECT generate_subscripts(@routes::int4[], 1) AS ord, unnest(@routes::int4[]) AS route, unnest(@names::text[]) AS name) g
 CROSS JOIN LATERAL (
       SELECT f.call, f.undoing, f.waiting_for, count(*) AS flows, min(f.since) AS oldest, array_agg(f.workflow_id) AS ids, array_agg(f.node) AS nodes
         FROM ((SELECT s.workflow_id, s.node, s.call, s.undoing, s.waiting_for, s.since FROM standings s
                 WHERE g.name <> '' AND s.route = g.route AND s.stand_group = g.name AND (s.state = StateBlocked() OR s.attempt > 0) ORDER BY s.stand_since LIMIT @max_rows::int4)
               UNION ALL
               (SELECT s.workflow_id, s.node, s.call, s.undoing, s.waiting_for, s.since FROM standings s
                 WHERE g.name = '' AND s.route = g.route AND s.state = StateReleased() AND s.attempt = 0 LIMIT @max_rows::int4)) f
        GROUP BY f.call, f.undoing, f.waiting_for) n;

-- name: KeysOfStandGroups :many
-- The flows of some groups, named as in CountStandGroups, that may have come to their calls between two times.
SELECT f.workflow_id, f.node
  FROM (SELECT unnest(@routes::int4[]) AS route, unnest(@names::text[]) AS name) g
 CROSS JOIN LATERAL (
       (SELECT s.workflow_id, s.node FROM standings s
         WHERE g.name <> '' AND (g.name = '0' OR NOT @timed::bool) AND s.route = g.route AND s.stand_group = g.name AND (s.state = StateBlocked() OR s.attempt > 0)
         ORDER BY s.stand_since LIMIT @max_rows::int4)
       UNION ALL
       (SELECT s.workflow_id, s.node FROM standings s
         WHERE g.name > '0' AND @timed::bool AND s.route = g.route AND s.stand_group = g.name AND (s.state = StateBlocked() OR s.attempt > 0)
           AND s.stand_since >= @since_from::timestamptz AND s.stand_since < @since_to::timestamptz
         ORDER BY s.stand_since LIMIT @max_rows::int4)
       UNION ALL
       (SELECT s.workflow_id, s.node FROM standings s WHERE g.name = '' AND s.route = g.route AND s.state = StateReleased() AND s.attempt = 0 LIMIT @max_rows::int4)) f
 LIMIT @max_rows::int4;

-- name: CallersOfFailingJobs :many
-- The flows that have called the newest jobs which have failed and will be tried again, or batches with such jobs.
-- The last row has the node 0 if there are more such jobs.
WITH RECURSIVE failing AS MATERIALIZED (
    SELECT j.workflow_id, j.batch, j.flags FROM jobs j WHERE j.state = StateReleased() AND j.attempt > 0 ORDER BY j.workflow_id DESC, j.node DESC LIMIT @max_rows::int4
), up AS (
    SELECT f.workflow_id, f.batch AS holder, coalesce(f.flags, 0) & FlagCall() <> 0 AS is_call FROM failing f WHERE f.batch > 0
    UNION
    SELECT up.workflow_id, b.parent, b.flags & FlagCall() <> 0
      FROM up CROSS JOIN LATERAL (SELECT i.parent, i.flags FROM batches i WHERE i.workflow_id = up.workflow_id AND i.node = up.holder LIMIT 1) b
     WHERE NOT up.is_call AND b.parent > 0
)
SELECT s.workflow_id, s.node, s.route, s.stand_group, s.since
  FROM up JOIN standings s ON s.workflow_id = ANY(ARRAY[up.workflow_id]) AND s.node = up.holder
 WHERE up.is_call AND s.failing_node > 0
UNION ALL
SELECT '00000000-0000-0000-0000-000000000000'::uuid, 0, 0, '', NULL::timestamptz WHERE (SELECT count(*) FROM failing) = @max_rows::int4;

-- name: StandingKeysBetween :many
-- The open flows of some routes between two positions, the newest first. Unless any_group is set, their groups have one of
-- the names, as in CountStandGroups.
SELECT s.workflow_id, s.node FROM standings s
 WHERE (s.workflow_id, s.node) < (@workflow_id, @node::int4) AND (s.workflow_id, s.node) >= (@low_workflow_id, @low_node::int4)
   AND s.route = ANY(@routes::int4[]) AND (@any_group::bool OR CASE WHEN s.state = StateReleased() AND s.attempt = 0 THEN '' ELSE s.stand_group END = ANY(@names::text[]))
 ORDER BY s.workflow_id DESC, s.node DESC LIMIT @max_rows;

-- name: LatestEndedFlows :many
-- Some flows of the routes, from among the newest jobs that have ended.
SELECT f.workflow_id, f.node
  FROM (SELECT i.workflow_id, i.node, i.route FROM finished_jobs i ORDER BY i.workflow_id DESC, i.node DESC LIMIT @max_read::int4) f
 WHERE f.route = ANY(@routes::int4[]) LIMIT @max_rows::int4;

-- name: CallHeads :many
-- The beginnings of the bodies of the first and the last calls of some flows. ord counts from 1.
SELECT r.ord::int4 AS ord, c.place::int4 AS place, c.head::bytea AS head
  FROM (SELECT generate_subscripts(@nodes::int4[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (
       (SELECT i.place, substr(i.body, 1, 256) AS head FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node AND i.place < @most::int4 ORDER BY i.place)
       UNION ALL
       (SELECT i.place, substr(i.body, 1, 256) FROM calls i WHERE i.workflow_id = r.id AND i.node = r.node AND i.place >= @most::int4
         ORDER BY i.place DESC LIMIT @most::int4)) c;

-- name: FillingMailboxes :many
-- The signals that take at least half of their room in the mailboxes of open flows. oldest: when the first message came.
SELECT j.workflow_id, j.node, j.route, b.signal, b.messages,
       (SELECT m.sent_at FROM messages m WHERE m.workflow_id = b.workflow_id AND m.node = b.node AND m.number = b.oldest)::timestamptz AS oldest
  FROM mailboxes b
 CROSS JOIN LATERAL (SELECT heddle_mailbox_run(b.workflow_id) AS id OFFSET 0) run
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.route FROM jobs i WHERE i.workflow_id = run.id AND i.node = b.node LIMIT 1) j
 WHERE b.filling ORDER BY b.workflow_id DESC, b.node DESC LIMIT @max_rows;

-- name: UnreadByRoute :many
-- The unread messages of open flows, in the mailboxes that are filling and in the newest others.
SELECT j.route, sum(b.messages)::int8 AS messages
  FROM ((SELECT i.workflow_id, i.node, i.messages FROM mailboxes i WHERE NOT i.filling ORDER BY i.workflow_id DESC, i.node DESC LIMIT @max_rows::int4)
        UNION ALL
        (SELECT i.workflow_id, i.node, i.messages FROM mailboxes i WHERE i.filling ORDER BY i.workflow_id DESC, i.node DESC LIMIT @max_rows::int4)) b
 CROSS JOIN LATERAL (SELECT heddle_mailbox_run(b.workflow_id) AS id OFFSET 0) run
 CROSS JOIN LATERAL (SELECT i.route FROM jobs i WHERE i.workflow_id = run.id AND i.node = b.node LIMIT 1) j
 GROUP BY j.route;
