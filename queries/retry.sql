-- What a retry reads to select its jobs. Long lists are returned as arrays, so that a dry run can read them too.

-- name: FailuresOfRuns :many
-- The failed and cancelled jobs in one range of each of some runs, with the compensation statuses of the flows among them.
SELECT r.id::uuid AS id, a.nodes::int4[] AS nodes, a.batches::int4[] AS batches, a.flags::int4[] AS flags, a.outcomes::int2[] AS outcomes,
       a.have_parents::bool[] AS have_parents, a.marks::int2[] AS marks, a.marks_open::bool[] AS marks_open
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r CROSS JOIN LATERAL (
    SELECT array_agg(f.node) AS nodes, array_agg(coalesce(f.batch, 0)) AS batches, array_agg(coalesce(f.flags, 0)) AS flags, array_agg(f.outcome) AS outcomes,
           array_agg(EXISTS (SELECT FROM edges e WHERE e.workflow_id = r.id AND e.child = f.node AND e.workflow_id BETWEEN @first::uuid AND @last::uuid OFFSET 0)) AS have_parents,
           array_agg(coalesce(x.mark, MarkUnspecified())) AS marks, array_agg(coalesce(x.mark_open, false)) AS marks_open
      FROM finished_jobs f
      LEFT JOIN LATERAL (SELECT i.mark, i.mark_open FROM flows i
                          WHERE f.flags & FlagFlow() <> 0 AND i.workflow_id = ANY(ARRAY[r.id]) AND i.node = f.node
                            AND NOT coalesce(i.earlier_mark <> MarkUnspecified() AND i.mark_reason = i.earlier_reason, false) LIMIT 1) x ON true
     WHERE f.workflow_id = r.id AND f.node BETWEEN r.lo AND r.hi AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0) a;

-- name: NodesWithDecisions :many
-- The nodes of some runs that a person has given up or cancelled. Only these, and the jobs inside them, can be resolved.
-- still_cancelled are the nodes with no repair between their own cancel and the run's latest cancel of any node.
-- ResolvedAmong explains the form of the lookup of the repairs.
SELECT r.id::uuid AS id, d.settled::int4[] AS settled, d.cancelled::int4[] AS cancelled,
       ARRAY(SELECT c.node FROM (SELECT unnest(d.cancelled) AS node, unnest(d.times) AS at) c
              WHERE c.at > (SELECT coalesce(max(a.at), '-infinity') FROM unnest(ARRAY['retry', 'rerun']) w (action)
                             CROSS JOIN LATERAL (SELECT i.at FROM audit i WHERE i.workflow_id = r.id AND i.action = w.action ORDER BY i.node OFFSET 0) a
                             WHERE a.at < d.last_cancel))::int4[] AS still_cancelled
  FROM unnest(@ids::uuid[]) r (id) CROSS JOIN LATERAL (
    SELECT array_agg(a.node) FILTER (WHERE a.action IN ('give up', 'dismiss mark')) AS settled,
           array_agg(a.node) FILTER (WHERE a.action IN ('cancel', 'force cancel') AND a.node > 0) AS cancelled,
           array_agg(a.at) FILTER (WHERE a.action IN ('cancel', 'force cancel') AND a.node > 0) AS times,
           max(a.at) FILTER (WHERE a.action IN ('cancel', 'force cancel')) AS last_cancel
      FROM audit a WHERE a.workflow_id = r.id AND a.action IN ('give up', 'dismiss mark', 'cancel', 'force cancel') AND a.node IS NOT NULL) d;

-- name: RiskyFailures :many
-- The rejected approvals in some ranges, and the failed and cancelled jobs whose last errors match a pattern. Flows only repeat such errors.
SELECT r.id::uuid AS id, array_agg(f.node)::int4[] AS nodes, array_agg(f.route < 0)::bool[] AS are_rejections
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (
    SELECT i.node, i.route, i.outcome, i.flags, i.error, i.error_codes FROM finished_jobs i
     WHERE i.workflow_id = r.id AND i.node BETWEEN r.lo AND r.hi AND i.workflow_id BETWEEN @first::uuid AND @last::uuid AND i.error IS NOT NULL
    OFFSET 0) f
 WHERE f.route = @approval_route::int4 AND f.outcome = OutcomeFailed() AND f.error <> @undecided::text
    OR f.route > 0 AND f.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0 AND coalesce(f.flags, 0) & FlagFlow() = 0
       AND concat(f.error_codes, ' ', f.error) LIKE ANY(@patterns::text[])
 GROUP BY r.id;

-- name: EmailsInDoubt :many
-- The failed and cancelled jobs in some ranges whose email may have been delivered. This is the one definition of that for jobs.
-- It holds if one of the job's errors has the phrase. For the built-in kind, and for jobs that use an smtp/ resource (see
-- resource.Lane), it also holds after an attempt that was lost (2) or had succeeded (11).
-- A flow counts only by its last error, and only if a retry would repeat a step of its own.
WITH r AS (
    SELECT unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi
), suspect AS (
    SELECT r.id, e.node, e.how = 0 AS is_last, strpos(e.error, @phrase::text) > 0 AS has_phrase FROM r CROSS JOIN LATERAL (
        SELECT f.node, 0::int2 AS how, concat(f.error_codes, ' ', f.error) AS error FROM finished_jobs f
         WHERE f.workflow_id = r.id AND f.node BETWEEN r.lo AND r.hi AND f.workflow_id BETWEEN @first::uuid AND @last::uuid AND f.error IS NOT NULL
        UNION ALL
        SELECT a.node, a.how, concat(a.error_codes, ' ', a.error) FROM attempts a
         WHERE a.workflow_id = r.id AND a.node BETWEEN r.lo AND r.hi AND a.workflow_id BETWEEN @first::uuid AND @last::uuid
        OFFSET 0) e
     WHERE e.how IN (2, 11) OR strpos(e.error, @phrase::text) > 0 OR e.error LIKE ANY(@loss_patterns::text[])
)
SELECT s.id::uuid AS id, array_agg(DISTINCT s.node)::int4[] AS nodes FROM suspect s
 CROSS JOIN LATERAL (SELECT i.outcome, i.route, i.flags, i.key FROM finished_jobs i
                      WHERE i.workflow_id = s.id AND i.node = s.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid LIMIT 1) j
 WHERE j.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0 AND j.route > 0
   AND (s.has_phrase OR strpos(j.key, chr(1) || 'smtp/') > 0 OR (SELECT t.kind FROM routes t WHERE t.id = j.route) = 'smtp')
   AND (coalesce(j.flags, 0) & FlagFlow() = 0 OR s.is_last
        AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = ANY(ARRAY[s.id]) AND x.node = s.node AND x.mark + 0 <> MarkUnspecified() OFFSET 0)
        AND NOT EXISTS (SELECT FROM calls c WHERE c.workflow_id = s.id AND c.node = s.node AND (
                EXISTS (SELECT FROM finished_jobs i WHERE i.workflow_id = s.id AND i.node = c.child AND i.outcome + 0 = OutcomeFailed()
                           AND i.workflow_id BETWEEN @first::uuid AND @last::uuid AND i.flags & FlagUsed() = 0 OFFSET 0)
             OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = s.id AND b.node = c.child AND b.outcome = OutcomeFailed() AND b.flags & FlagUsed() = 0 OFFSET 0)) OFFSET 0))
 GROUP BY s.id ORDER BY s.id;

-- name: StepsWithPhrase :many
-- The calls without a node, of the flows in some ranges, whose stored form contains a phrase.
SELECT r.id::uuid AS id, array_agg(c.node)::int4[] AS flows, array_agg(c.place)::int4[] AS places, array_agg(c.body)::bytea[] AS bodies
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (SELECT i.node, i.place, i.body FROM calls i
                      WHERE i.workflow_id = r.id AND i.node BETWEEN r.lo AND r.hi AND i.child IS NULL AND position(@phrase::bytea IN i.body) > 0 OFFSET 0) c
 GROUP BY r.id;

-- name: RangesOfCalls :many
-- Ranges that hold at least the nodes, at any depth, of the calls of the flows in some ranges. Those of earlier laps are
-- included. If flows or batches may be among the calls, a range has no end (0), because their nodes can lie anywhere after them.
SELECT r.id::uuid AS id, array_agg(c.lo)::int4[] AS los,
       array_agg(CASE WHEN EXISTS (SELECT FROM calls i WHERE i.workflow_id = r.id AND i.node BETWEEN c.lo AND c.hi OFFSET 0)
                        OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = r.id AND b.node BETWEEN c.lo AND c.hi OFFSET 0) THEN 0 ELSE c.hi END)::int4[] AS his
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
 CROSS JOIN LATERAL (
    SELECT min(i.child) AS lo, max(i.child) AS hi FROM calls i WHERE i.workflow_id = r.id AND i.node BETWEEN r.lo AND r.hi
    UNION ALL
    SELECT min(x.node), 0 FROM flows x WHERE x.workflow_id = ANY(ARRAY[r.id]) AND x.node BETWEEN r.lo AND r.hi AND x.args IS NOT NULL) c
 WHERE c.lo IS NOT NULL GROUP BY r.id;

-- name: EnclosingNodes :many
-- Some nodes, and the batches and flows around them. A call has its place in its flow. If the flow has forgotten the call,
-- the place is -1 if that may be because of Again, and otherwise -2.
WITH RECURSIVE up AS (
    SELECT r.id, 0::int4 AS node, r.node AS batch, 0::int4 AS flags, NULL::int2 AS outcome, false AS is_batch
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
    UNION
    SELECT up.id, up.batch, coalesce(n.batch, 0), coalesce(n.flags, 0), n.outcome, n.is_batch FROM up CROSS JOIN LATERAL (
        SELECT b.parent AS batch, b.flags, b.outcome, true AS is_batch FROM batches b WHERE b.workflow_id = up.id AND b.node = up.batch
        UNION ALL
        SELECT f.batch, f.flags, f.outcome, false FROM finished_jobs f WHERE f.workflow_id = up.id AND f.node = up.batch AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        UNION ALL
        SELECT j.batch, j.flags, NULL, false FROM jobs j WHERE j.workflow_id = ANY(ARRAY[up.id]) AND j.node = up.batch
        LIMIT 1) n
     WHERE up.batch > 0
)
SELECT (up.id)::uuid AS id, array_agg(up.node)::int4[] AS nodes, array_agg(up.batch)::int4[] AS batches, array_agg(up.flags)::int4[] AS flags,
       array_agg(coalesce(up.outcome & (OutcomeFailed() | OutcomeCancelled()) <> 0, false))::bool[] AS failed_or_cancelled, array_agg(up.is_batch)::bool[] AS are_batches,
       array_agg(CASE WHEN up.flags & FlagCall() = 0 THEN 0 ELSE coalesce(
           (SELECT c.place FROM calls c WHERE c.workflow_id = up.id AND c.node = up.batch AND c.child = up.node LIMIT 1),
           (SELECT -1 FROM flows x WHERE x.workflow_id = ANY(ARRAY[up.id]) AND x.node = up.batch AND x.args IS NOT NULL), -2) END)::int4[] AS places
  FROM up WHERE up.node > 0 GROUP BY up.id;

-- name: UpstreamLinks :many
-- Some nodes and everything upstream of them, each with its batch and its incoming edges.
WITH RECURSIVE up AS (
    SELECT r.id, 0::int4 AS node, r.node AS batch, 0::int4 AS join_k, NULL::int4[] AS parents, NULL::int2[] AS conditions
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
    UNION
    SELECT up.id, p.node, coalesce(n.batch, 0), coalesce(n.join_k, 0), e.parents, e.conditions
      FROM up CROSS JOIN LATERAL unnest(up.parents || up.batch) p (node)
     CROSS JOIN LATERAL (
        SELECT b.parent AS batch, b.join_k FROM batches b WHERE b.workflow_id = up.id AND b.node = p.node
        UNION ALL
        SELECT f.batch, f.join_k FROM finished_jobs f WHERE f.workflow_id = up.id AND f.node = p.node AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        UNION ALL
        SELECT j.batch, j.join_k FROM jobs j WHERE j.workflow_id = ANY(ARRAY[up.id]) AND j.node = p.node
        LIMIT 1) n
     CROSS JOIN LATERAL (SELECT array_agg(i.parent ORDER BY i.parent) AS parents, array_agg(i.on_set ORDER BY i.parent) AS conditions FROM edges i
                          WHERE i.workflow_id = up.id AND i.child = p.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid) e
     WHERE p.node > 0
)
SELECT (up.id)::uuid AS id, (up.node)::int4 AS node, (up.batch)::int4 AS batch, (up.join_k)::int4 AS join_k,
       (up.parents)::int4[] AS parents, (up.conditions)::int2[] AS conditions
  FROM up WHERE up.node > 0;

-- name: NamesOfWorkflows :many
SELECT w.id, coalesce(w.name, '')::text AS name FROM workflows w WHERE w.id = ANY(@ids::uuid[]);
