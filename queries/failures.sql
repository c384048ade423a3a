-- Open jobs whose last attempt failed. how: 1 failed, 2 lost, 5 timeout.

-- name: LastFailures :many
SELECT (u.ord)::int4 AS ord, COALESCE(a.error, '')::text AS error
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u
 CROSS JOIN LATERAL (SELECT i.how, i.error FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node
                        AND i.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY i.turn DESC LIMIT 1) a
 WHERE a.how IN (1, 2, 5);

-- name: FirstFailures :many
-- When jobs that have failed for good first failed with these errors, numbers aside, among their last 30 attempts. ord counts from 1.
SELECT u.ord::int4 AS ord, f.since::timestamptz AS since
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@errors::text[]) AS error) u
 CROSS JOIN LATERAL (
    SELECT min(e.finished_at) AS since
      FROM (SELECT i.finished_at, i.error FROM attempts i WHERE i.workflow_id = u.id AND i.node = u.node
               AND i.workflow_id BETWEEN @first::uuid AND @last::uuid ORDER BY i.turn DESC LIMIT 30) e
     WHERE translate(left(e.error, 200), '0123456789abcdef', '') = translate(left(u.error, 200), '0123456789abcdef', '')) f
 WHERE f.since IS NOT NULL;

-- name: RetryingErrors :many
-- Their errors between two positions, the newest job first. since is when the job first failed with
-- that text, numbers aside, among its last 30 attempts. failed is false if the last attempt ended in another way.
SELECT j.workflow_id, j.node, j.route, j.key, j.attempt, COALESCE(a.how IN (1, 2, 5), false)::bool AS failed,
       j.run_at <= now() AS due, (j.stuck_at IS NOT NULL)::bool AS stuck, a.finished_at, left(COALESCE(a.error, ''), 1000)::text AS error,
       COALESCE((SELECT min(e.finished_at)
                   FROM (SELECT i.finished_at, i.error FROM attempts i WHERE j.attempt > 1 AND i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 30) e
                  WHERE translate(left(e.error, 200), '0123456789abcdef', '') = translate(left(a.error, 200), '0123456789abcdef', '')), a.finished_at)::timestamptz AS since
  FROM (SELECT * FROM jobs i WHERE i.state = StateReleased() AND i.attempt > 0 AND (i.workflow_id, i.node) < (@workflow_id, @node::int4) AND i.workflow_id >= @low_workflow_id
           AND i.route <> ALL(COALESCE(@skipped_routes::int4[], '{}'))
         ORDER BY i.workflow_id DESC, i.node DESC LIMIT @chunk_rows) j
  LEFT JOIN LATERAL (SELECT i.how, i.error, i.finished_at FROM attempts i WHERE i.workflow_id = j.workflow_id AND i.node = j.node ORDER BY i.turn DESC LIMIT 1) a ON true
 WHERE (j.workflow_id, j.node) >= (@low_workflow_id, @low_node::int4)
   AND (@any_route::bool OR j.route = ANY(@routes::int4[]))
 ORDER BY j.workflow_id DESC, j.node DESC LIMIT @max_rows;

-- name: Containers :many
-- Batches and flows, with those around them but the root. The state of a job that has ended is 2.
WITH RECURSIVE up AS (
    SELECT r.id, 0::int4 AS node, r.node AS holder, 0::int4 AS flags, StateBlocked()::int2 AS state, OutcomeNone()::int2 AS outcome
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
    UNION
    SELECT up.id, up.holder, n.holder, n.flags, n.state, n.outcome
      FROM up CROSS JOIN LATERAL (
               SELECT b.parent AS holder, b.flags, b.state, b.outcome FROM batches b WHERE b.workflow_id = up.id AND b.node = up.holder
               UNION ALL
               SELECT coalesce(j.batch, 0), coalesce(j.flags, 0), j.state, OutcomeNone()::int2 FROM jobs j WHERE j.workflow_id = ANY(ARRAY[up.id]) AND j.node = up.holder
               UNION ALL
               SELECT coalesce(f.batch, 0), coalesce(f.flags, 0), StateEnded()::int2, f.outcome FROM finished_jobs f WHERE f.workflow_id = up.id AND f.node = up.holder
                  AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
               LIMIT 1) n
     WHERE up.holder > 0
)
SELECT (up.id)::uuid AS id, (up.node)::int4 AS node, (up.holder)::int4 AS holder, (up.flags)::int4 AS flags, (up.state)::int2 AS state, (up.outcome)::int2 AS outcome
  FROM up WHERE up.node > 0;

-- name: FlowsFailedByCalls :many
-- Those of some flows that have a call which has failed, and which they have not used to go on.
SELECT (r.id)::uuid AS id, (r.node)::int4 AS node
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (
    SELECT FROM calls c
     WHERE c.workflow_id = r.id AND c.node = r.node AND c.child IS NOT NULL
       AND (EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = c.child AND f.outcome + 0 = OutcomeFailed()
                       AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.flags & FlagUsed() = 0 OFFSET 0)
         OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = r.id AND b.node = c.child AND b.outcome = OutcomeFailed() AND b.failed > 0 AND b.flags & FlagUsed() = 0 OFFSET 0))
     ORDER BY c.place DESC LIMIT 1) cause;

-- name: OwingFlows :many
-- The flows of some workflows that have an open mark.
SELECT x.workflow_id, x.node FROM flows x WHERE x.mark_open AND x.workflow_id = ANY(@ids::uuid[]);

-- name: RunsWithDecisions :many
-- Those of some runs in which ResolvedAmong may find a job.
SELECT (r.id)::uuid AS id FROM unnest(@ids::uuid[]) r (id)
 WHERE EXISTS (SELECT FROM audit a WHERE a.workflow_id = r.id AND a.action IN ('give up', 'dismiss mark', 'cancel', 'force cancel') OFFSET 0);

-- name: BatchCounters :many
-- The counters of some batches. Node 0 is the root.
SELECT r.id::uuid AS id, r.node::int4 AS node, b.state, b.outcome, b.total, b.failed, b.cancelled, b.tolerance_count, b.tolerance_percent, b.details, b.lo, b.hi
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (
    SELECT i.state, i.outcome, i.total, i.failed, i.cancelled, i.tolerance_count, i.tolerance_percent, i.details, i.lo, i.hi
      FROM batches i WHERE r.node > 0 AND i.workflow_id = r.id AND i.node = r.node
    UNION ALL
    SELECT w.state, w.outcome, w.total, w.failed, w.cancelled, w.tolerance_count, w.tolerance_percent, w.details, 1, w.next_node
      FROM workflows w WHERE r.node = 0 AND w.id = r.id
    LIMIT 1) b;

-- name: RunsWithFailureEdges :many
-- Those of some runs that have an edge which a success does not satisfy. The others have no failure branch.
SELECT r.id::uuid FROM unnest(@ids::uuid[]) r (id)
 WHERE EXISTS (SELECT FROM edges e WHERE e.workflow_id = r.id AND e.workflow_id BETWEEN @first::uuid AND @last::uuid AND e.on_set & OutcomeSucceeded() = 0 OFFSET 0);

-- name: BatchesWithBranches :many
-- Those of some batches that may contain a failure branch. An edge into such a batch is not satisfied by a success, or may come
-- from outside, where its parent may be in a failure branch. ord counts from 1.
-- After an addition, a batch's range also covers other nodes. Those are held by earlier batches, and no added node waits for them.
SELECT r.ord::int4
  FROM (SELECT generate_subscripts(@ids::uuid[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node,
               unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 WHERE EXISTS (
    SELECT FROM (SELECT i.child FROM edges i
                  WHERE i.workflow_id = r.id AND i.child BETWEEN r.lo AND r.hi AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
                    AND (i.on_set & OutcomeSucceeded() = 0 OR i.parent + 0 NOT BETWEEN r.lo AND i.child) OFFSET 0) e
     CROSS JOIN LATERAL (
        SELECT b.parent AS holder FROM batches b WHERE b.workflow_id = r.id AND b.node = e.child
        UNION ALL
        SELECT coalesce(j.batch, 0) FROM jobs j WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = e.child
        UNION ALL
        SELECT coalesce(f.batch, 0) FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = e.child AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        LIMIT 1) n
     WHERE n.holder >= r.node OFFSET 0);

-- name: RunsWithFailures :many
-- The newest runs with failed members. Unfinished runs and runs with an open mark may need a person. They have their own
-- limit, as have the failed and the cancelled runs. It omits runs that were given up after their end, and compensated flows.
-- An unfinished flow handles the failures of its finished calls itself, so only its unfinished batches count.
(SELECT w.id, w.next_node - 1 AS nodes, true AS may_need_person FROM workflows w
  WHERE w.state = StateReleased() AND w.created_at <= @created_by::timestamptz
    AND (w.failed > 0 OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = w.id AND b.failed > 0 AND (w.flags & FlagFlow() = 0 OR b.state <> StateEnded()) OFFSET 0))
  ORDER BY w.id DESC LIMIT @max_rows::int4)
UNION ALL
SELECT w.id, w.next_node - 1, true
  FROM (SELECT DISTINCT x.workflow_id FROM flows x WHERE x.mark_open ORDER BY x.workflow_id DESC LIMIT @max_rows::int4) m
 CROSS JOIN LATERAL (SELECT i.id, i.next_node FROM workflows i WHERE i.id = m.workflow_id LIMIT 1) w
UNION ALL
SELECT e.id, e.nodes, false FROM unnest(ARRAY[OutcomeFailed(), OutcomeCancelled()]::int2[]) o (outcome) CROSS JOIN LATERAL (
    SELECT w.id, w.next_node - 1 AS nodes FROM workflows w
     WHERE w.outcome = o.outcome AND w.outcome > OutcomeSucceeded() AND w.created_at <= @created_by::timestamptz
       AND (w.flags & FlagFlow() = 0 OR @with_failed_flows::bool AND w.failed > 0
            AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = w.id AND x.node = 1 AND x.mark + 0 = MarkUndone() OFFSET 0))
       AND (w.failed > 0 OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = w.id AND b.failed > 0 OFFSET 0))
       AND NOT EXISTS (SELECT FROM audit a WHERE a.workflow_id = w.id AND a.action = 'give up' AND a.node = 0 AND a.at > w.finished_at OFFSET 0)
     ORDER BY w.id DESC LIMIT @max_rows::int4) e;

-- name: FailedErrorsOfRuns :many
-- As FailedErrors, for small runs. It reads all of their jobs.
SELECT f.workflow_id, f.node, f.route, f.key, f.finished_at, left(COALESCE(f.error, ''), 1000)::text AS error,
       COALESCE(f.batch, 0)::int4 AS batch, COALESCE(f.flags, 0)::int4 AS flags
  FROM unnest(@ids::uuid[]) r (id)
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.route, i.key, i.finished_at, i.error, i.batch, i.flags FROM finished_jobs i
                      WHERE i.workflow_id = r.id AND i.workflow_id BETWEEN @first::uuid AND @last::uuid AND i.outcome + 0 = OutcomeFailed() OFFSET 0) f
 WHERE f.finished_at <= @ended_by::timestamptz AND (@any_route::bool OR f.route = ANY(@routes::int4[]));

-- name: FailedJobGroups :many
-- The failed jobs of a run but the resolved ones, by range of numbers (from each of @los on). A batch tolerates either all jobs of
-- a group or none, so node, the first job, stands for them. A flow, and a job that may be in a failure branch, has its own group.
SELECT min(f.node)::int4 AS node, COALESCE(f.batch, 0)::int4 AS batch, COALESCE(f.flags, 0)::int4 AS flags, count(*) AS jobs
  FROM finished_jobs f
 WHERE f.workflow_id = @id AND f.node <= @last_node::int4 AND f.outcome + 0 = OutcomeFailed() AND f.node NOT IN (SELECT unnest(@resolved::int4[]))
 GROUP BY width_bucket(f.node, @los::int4[]), 2, 3,
          CASE WHEN f.flags & FlagFlow() <> 0
                 OR EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.on_set & OutcomeSucceeded() = 0)
                AND EXISTS (SELECT FROM edges e WHERE e.workflow_id = @id AND e.child = f.node OFFSET 0) THEN f.node END
 ORDER BY 1;

-- name: FailedJobGroupsOfRuns :many
-- As FailedJobGroups, for the latest failures of several runs, and including resolved ones. A small run is read whole. For the
-- others, the index of failures is quicker.
SELECT r.id::uuid AS id, g.node, g.batch, g.flags, g.jobs
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@are_small::bool[]) AS is_small, unnest(@max_jobs::int4[]) AS max_jobs) r
 CROSS JOIN LATERAL (
    SELECT min(f.node)::int4 AS node, COALESCE(f.batch, 0)::int4 AS batch, COALESCE(f.flags, 0)::int4 AS flags, count(*) AS jobs
      FROM (SELECT i.node, i.batch, i.flags FROM finished_jobs i
             WHERE r.is_small AND i.workflow_id = r.id AND i.outcome + 0 = OutcomeFailed() AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
            UNION ALL
            (SELECT i.node, i.batch, i.flags FROM finished_jobs i
              WHERE NOT r.is_small AND i.workflow_id = r.id AND i.outcome = OutcomeFailed() AND i.outcome <> OutcomeSucceeded()
                AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
              ORDER BY i.finished_at DESC LIMIT r.max_jobs)) f
     GROUP BY 2, 3, CASE WHEN f.flags & FlagFlow() <> 0
                           OR EXISTS (SELECT FROM edges e WHERE e.workflow_id = r.id AND e.on_set & OutcomeSucceeded() = 0 AND e.workflow_id BETWEEN @first::uuid AND @last::uuid)
                          AND EXISTS (SELECT FROM edges e WHERE e.workflow_id = r.id AND e.child = f.node AND e.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0) THEN f.node END
     LIMIT @max_groups::int4) g;

-- name: GivenUpRuns :many
-- Those of some runs in which somebody has given up, and no job has failed since.
SELECT r.id::uuid FROM unnest(@ids::uuid[]) r (id)
 CROSS JOIN LATERAL (SELECT i.at FROM audit i WHERE i.workflow_id = r.id AND i.action = 'give up' ORDER BY i.at DESC LIMIT 1) a
 WHERE NOT EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = r.id AND f.outcome + 0 = OutcomeFailed() AND f.finished_at > a.at
                      AND f.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0);

-- name: UndoneFlowsAmong :many
-- The flows of some workflows that have the mark "undone".
SELECT x.workflow_id, x.node FROM flows x WHERE x.workflow_id = ANY(@ids::uuid[]) AND x.mark + 0 = MarkUndone();

-- name: ResolvedAmong :many
-- Those of some jobs whose failure or cancel a person has resolved. This is the one definition of that. It holds if, for the job or for
-- a batch or flow around it, somebody has since given up or dismissed the mark. It also holds if somebody has cancelled such a node
-- other than the root, and the job has ended because of that: it was running then, or the run had no retry or rerun before its end.
-- A flow keeps only the start of its last round, and can take long to stop. So if a cancel has stopped it, a repair counts only if a
-- cancel of the root has followed it. A call with no cancel of its own may have been stopped by its flow, so all repairs count for it.
-- A failure after that cancel, as of an undo function, is not resolved.
-- Each lookup in audit names one action. With a list of actions or nodes, Postgres scans all of the run's index entries. So it
-- does by the primary key if most entries have the same action, unless the lookup is ordered by node.
WITH RECURSIVE run AS MATERIALIZED (
    -- actions are the decisions that the run has, and own_actions those that may name one of the jobs.
    -- times are those of its repairs, and cancel_times those of the cancels of its root.
    SELECT r.id, r.nodes, d.actions,
           ARRAY(SELECT w.action FROM unnest(d.actions) w (action)
                  WHERE (SELECT true FROM audit a WHERE a.workflow_id = r.id AND a.action = w.action AND a.node BETWEEN r.lo AND r.hi ORDER BY a.node LIMIT 1)) AS own_actions,
           ARRAY(SELECT DISTINCT a.at FROM unnest(ARRAY['retry', 'rerun']) w (action)
                  CROSS JOIN LATERAL (SELECT i.at FROM audit i WHERE i.workflow_id = r.id AND i.action = w.action ORDER BY i.node OFFSET 0) a ORDER BY 1) AS times,
           ARRAY(SELECT a.at FROM unnest(ARRAY['cancel', 'force cancel']) w (action)
                  CROSS JOIN LATERAL (SELECT i.at FROM audit i WHERE i.workflow_id = r.id AND i.action = w.action AND i.node = 0 OFFSET 0) a ORDER BY 1) AS cancel_times
      FROM (SELECT u.id, array_agg(u.node) AS nodes, min(u.node) AS lo, max(u.node) AS hi
              FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u GROUP BY u.id) r
     CROSS JOIN LATERAL (
        SELECT array_agg(w.action) AS actions FROM unnest(ARRAY['give up', 'dismiss mark', 'cancel', 'force cancel']) w (action)
         WHERE (SELECT true FROM audit a WHERE a.workflow_id = r.id AND a.action = w.action ORDER BY a.node LIMIT 1)) d
     WHERE d.actions IS NOT NULL
), job AS (
    SELECT r.id, n.node, coalesce(f.batch, 0) AS batch, f.outcome, f.finished_at, f.started_at, r.actions, r.own_actions, r.times,
           f.flags & FlagCall() <> 0 AS is_call,
           CASE WHEN f.flags & (FlagFlow() | FlagStopped()) = FlagFlow() AND f.flags & (FlagStopping() | FlagCancelled()) <> 0
                THEN coalesce(r.cancel_times[width_bucket(f.finished_at, r.cancel_times)], '-infinity')
                ELSE f.finished_at END AS repairs_count_until
      FROM run r CROSS JOIN unnest(r.nodes) n (node)
     CROSS JOIN LATERAL (SELECT i.batch, i.outcome, i.flags, i.finished_at, CASE WHEN coalesce(i.flags, 0) & FlagFlow() = 0 THEN i.started_at END AS started_at
                           FROM finished_jobs i WHERE i.workflow_id = r.id AND i.node = n.node
                            AND i.workflow_id BETWEEN @first::uuid AND @last::uuid LIMIT 1) f
     WHERE f.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0
), around AS (
    SELECT DISTINCT j.id, j.batch, j.batch AS node, j.actions FROM job j
    UNION ALL
    SELECT o.id, o.batch, n.holder, o.actions FROM around o CROSS JOIN LATERAL (
        SELECT b.parent AS holder FROM batches b WHERE b.workflow_id = o.id AND b.node = o.node
        UNION ALL
        SELECT coalesce(j.batch, 0) FROM jobs j WHERE j.workflow_id = ANY(ARRAY[o.id]) AND j.node = o.node
        UNION ALL
        SELECT coalesce(f.batch, 0) FROM finished_jobs f WHERE f.workflow_id = o.id AND f.node = o.node AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        LIMIT 1) n
     WHERE o.node > 0
), decided AS (
    -- The latest decisions about each job, and about each node around the jobs.
    SELECT u.id, u.batch, u.node, u.is_job, u.outcome, u.finished_at, u.started_at, u.times, d.settled_at, d.cancelled_at,
           CASE WHEN u.is_call AND d.cancelled_at IS NULL THEN u.finished_at ELSE u.repairs_count_until END AS repairs_count_until
      FROM (SELECT j.id, j.batch, j.node, j.own_actions AS actions, true AS is_job, j.outcome, j.finished_at, j.started_at, j.is_call, j.repairs_count_until, j.times FROM job j
            UNION ALL
            SELECT o.id, o.batch, o.node, o.actions, false, NULL, NULL, NULL, NULL, NULL, NULL FROM around o) u
     CROSS JOIN LATERAL (
        SELECT max(a.at) FILTER (WHERE w.action IN ('give up', 'dismiss mark')) AS settled_at,
               max(a.at) FILTER (WHERE w.action IN ('cancel', 'force cancel') AND u.node > 0) AS cancelled_at
          FROM unnest(u.actions) w (action)
         CROSS JOIN LATERAL (SELECT i.at FROM audit i WHERE i.workflow_id = u.id AND i.action = w.action AND i.node = u.node OFFSET 0) a) d
)
SELECT j.id::uuid AS id, j.node::int4 AS node
  -- The window gives each job the decisions about the nodes around it. A join would compare every job with every batch.
  FROM (SELECT d.id, d.node, d.is_job, d.outcome, d.finished_at, d.started_at, d.repairs_count_until, d.times,
               greatest(d.settled_at, max(d.settled_at) FILTER (WHERE NOT d.is_job) OVER siblings) AS settled_at,
               greatest(d.cancelled_at, max(d.cancelled_at) FILTER (WHERE NOT d.is_job) OVER siblings) AS cancelled_at
          FROM decided d WINDOW siblings AS (PARTITION BY d.id, d.batch)) j
 WHERE j.is_job AND (
    j.settled_at > j.finished_at
    OR CASE WHEN j.outcome = OutcomeCancelled() THEN j.started_at <= j.cancelled_at OR width_bucket(j.cancelled_at, j.times) >= width_bucket(j.repairs_count_until, j.times)
            ELSE j.cancelled_at > j.finished_at END);

-- name: MembersWithDecisions :many
-- The members of a large batch that may be resolved: those that the audit names, and the first with each of some outcomes.
(SELECT f.node FROM audit a
  CROSS JOIN LATERAL (SELECT i.node FROM finished_jobs i WHERE i.workflow_id = @id AND i.node = a.node AND i.batch = @batch::int4 LIMIT 1) f
  WHERE a.workflow_id = @id AND a.action IN ('give up', 'dismiss mark', 'cancel', 'force cancel') AND a.node BETWEEN @low::int4 AND @high::int4 LIMIT @max_rows)
UNION
SELECT f.node FROM unnest(@outcomes::int2[]) o (outcome) CROSS JOIN LATERAL (
    SELECT i.node FROM finished_jobs i
     WHERE i.workflow_id = @id AND i.node BETWEEN @low::int4 AND @high::int4 AND i.batch = @batch::int4 AND i.outcome + 0 = o.outcome LIMIT 1) f;
