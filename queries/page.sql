-- What only the page of a workflow looks at.

-- name: NodeStates :many
-- Numbers and states of the nodes between two numbers, as codes: 1 to 5 as in
-- heddle.v1.State, 10 + outcome for what has ended.
SELECT x.node, x.state FROM (
    SELECT j.node, (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.node = ANY(@leased::int4[]) THEN APIStateRunning() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state
      FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4
    UNION ALL
    SELECT f.node, (10 + f.outcome)::int4 FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4
    UNION ALL
    SELECT b.node, (CASE b.state WHEN StateBlocked() THEN APIStateBlocked() WHEN StateReleased() THEN APIStateRunning() ELSE 10 + b.outcome END)::int4
      FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN @lo::int4 AND @hi::int4
) x ORDER BY x.node;

-- name: NodeFacts :many
-- What there is to say of a few nodes; state as in NodeStates.
WITH r AS (SELECT DISTINCT unnest(@nodes::int4[]) AS node)
SELECT j.node, false AS is_batch, COALESCE(j.batch, 0)::int4 AS batch, COALESCE(j.released_by, 0)::int4 AS released_by, COALESCE(j.flags, 0)::int4 AS flags, j.route,
       COALESCE(j.name, '')::text AS name,
       (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.node = ANY(@leased::int4[]) THEN APIStateRunning() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state,
       NULL::timestamptz AS started_at, NULL::timestamptz AS finished_at
  FROM r CROSS JOIN LATERAL (SELECT * FROM jobs i WHERE i.workflow_id = @workflow_id AND i.node = r.node LIMIT 1) j
UNION ALL
SELECT f.node, false, COALESCE(f.batch, 0)::int4, COALESCE(f.released_by, 0)::int4, COALESCE(f.flags, 0)::int4, f.route, COALESCE(f.name, '')::text,
       (10 + f.outcome)::int4, f.started_at, f.finished_at
  FROM r CROSS JOIN LATERAL (SELECT * FROM finished_jobs i WHERE i.workflow_id = @workflow_id AND i.node = r.node LIMIT 1) f
UNION ALL
SELECT b.node, true, b.parent, COALESCE(b.released_by, 0)::int4, b.flags, 0::int4, COALESCE(b.name, '')::text,
       (CASE b.state WHEN StateBlocked() THEN APIStateBlocked() WHEN StateReleased() THEN APIStateRunning() ELSE 10 + b.outcome END)::int4, b.started_at, b.finished_at
  FROM r CROSS JOIN LATERAL (SELECT * FROM batches i WHERE i.workflow_id = @workflow_id AND i.node = r.node LIMIT 1) b;

-- name: ReleaseChain :many
-- A node, the one whose end released it, and so on: through jobs, up to the first
-- that nobody released or that is a batch.
WITH RECURSIVE chain AS (
    SELECT @node::int4 AS node, 0 AS step
    UNION ALL
    SELECT p.released_by, c.step + 1 FROM chain c CROSS JOIN LATERAL (
        SELECT j.released_by FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node = c.node
        UNION ALL
        SELECT f.released_by FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node = c.node) p
     WHERE p.released_by IS NOT NULL AND c.step < @max_steps::int4
)
SELECT chain.node FROM chain ORDER BY chain.step;

-- name: LastReleased :many
-- The open job that became due last; one whose time has not come, if there is no
-- other; a parked flow, if there is none of those.
SELECT j.node FROM jobs j WHERE j.workflow_id = @workflow_id AND (j.state = StateReleased() OR j.flags & FlagParked() <> 0)
 ORDER BY j.state DESC, (j.run_at <= @now::timestamptz) DESC, j.run_at DESC, j.node DESC LIMIT 1;

-- name: EdgesUp :many
SELECT e.parent, e.child, e.on_set FROM (SELECT DISTINCT unnest(@nodes::int4[]) AS node ORDER BY 1) r
 CROSS JOIN LATERAL (SELECT * FROM edges i WHERE i.workflow_id = @workflow_id AND i.child = r.node ORDER BY i.parent LIMIT @max_rows) e
 ORDER BY r.node, e.parent LIMIT @max_rows;

-- name: EdgesDown :many
SELECT e.parent, e.child, e.on_set FROM (SELECT DISTINCT unnest(@nodes::int4[]) AS node ORDER BY 1) r
 CROSS JOIN LATERAL (SELECT * FROM edges i WHERE i.workflow_id = @workflow_id AND i.parent = r.node ORDER BY i.child LIMIT @max_rows) e
 ORDER BY r.node, e.child LIMIT @max_rows;

-- name: CountEdges :one
SELECT (SELECT count(*) FROM edges e WHERE e.workflow_id = @workflow_id AND e.child = @node) AS up,
       (SELECT count(*) FROM edges e WHERE e.workflow_id = @workflow_id AND e.parent = @node) AS down;

-- name: FinishedStrips :many
-- When ended jobs ran, at most @max_rows of them by number: by card, how many
-- began in each bucket (ending is false), and how many ended in it. Buckets are
-- counted from 0; -1 is all before them, @buckets all behind them.
SELECT (s.card)::int4 AS card, (grouping(s.began) = 1)::bool AS ending, COALESCE(s.began, s.ended)::int4 AS bucket, count(*) AS jobs, count(*) FILTER (WHERE s.outcome = OutcomeFailed()) AS failed,
       min(s.started_at)::timestamptz AS first_start, max(s.finished_at)::timestamptz AS last_end
  FROM (SELECT (@cards::int4[])[width_bucket(f.node, @los::int4[])] AS card, f.outcome, f.started_at, f.finished_at,
               least(greatest(floor(date_part('epoch', f.started_at - @from_at::timestamptz) / @width::float8), -1), @buckets::int4)::int4 AS began,
               least(greatest(floor(date_part('epoch', f.finished_at - @from_at::timestamptz) / @width::float8), -1), @buckets::int4)::int4 AS ended
          FROM (SELECT i.node, i.outcome, i.started_at, i.finished_at FROM finished_jobs i
                 WHERE i.workflow_id = @workflow_id AND i.node <= @last_node::int4 ORDER BY i.node LIMIT @max_rows::int4) f
         WHERE f.started_at IS NOT NULL) s
 WHERE s.card IS NOT NULL
 GROUP BY GROUPING SETS ((s.card, s.began), (s.card, s.ended));

-- name: AttemptStrips :many
-- The same of attempts that did not finish their job.
SELECT (s.card)::int4 AS card, (grouping(s.began) = 1)::bool AS ending, COALESCE(s.began, s.ended)::int4 AS bucket, count(*) AS jobs, count(*) FILTER (WHERE s.how IN (1, 5, 12)) AS failed,
       min(s.started_at)::timestamptz AS first_start, max(s.finished_at)::timestamptz AS last_end
  FROM (SELECT (@cards::int4[])[width_bucket(a.node, @los::int4[])] AS card, a.how, a.started_at, a.finished_at,
               least(greatest(floor(date_part('epoch', a.started_at - @from_at::timestamptz) / @width::float8), -1), @buckets::int4)::int4 AS began,
               least(greatest(floor(date_part('epoch', a.finished_at - @from_at::timestamptz) / @width::float8), -1), @buckets::int4)::int4 AS ended
          FROM (SELECT i.node, i.how, i.started_at, i.finished_at FROM attempts i
                 WHERE i.workflow_id = @workflow_id AND i.node <= @last_node::int4 ORDER BY i.node, i.turn LIMIT @max_rows::int4) a
         WHERE a.started_at IS NOT NULL) s
 WHERE s.card IS NOT NULL
 GROUP BY GROUPING SETS ((s.card, s.began), (s.card, s.ended));

-- name: AttemptsOf :many
SELECT a.node, turn, attempt, how, COALESCE(worker, '')::text AS worker, COALESCE(error, '')::text AS error, started_at, finished_at, undone_at
  FROM (SELECT DISTINCT unnest(@nodes::int4[]) AS node ORDER BY 1) r
 CROSS JOIN LATERAL (SELECT * FROM attempts i WHERE i.workflow_id = @workflow_id AND i.node = r.node OFFSET 0) a
 ORDER BY r.node, turn LIMIT @max_rows;

-- name: EndEvents :many
-- Ends of jobs of a workflow, the latest first, behind a position; of @one_node alone
-- unless that is -1. No attempt led to a dismissal.
SELECT f.node, f.finished_at, f.outcome, (CASE WHEN f.started_at IS NOT NULL OR f.outcome <> OutcomeSucceeded() THEN f.attempt ELSE 0 END)::int2 AS attempt, f.route, COALESCE(f.name, '')::text AS name, COALESCE(f.worker, '')::text AS worker, left(COALESCE(f.error, ''), 2000)::text AS error
  FROM finished_jobs f
 WHERE f.workflow_id = @workflow_id AND (@one_node::int4 = -1 OR f.node = @one_node::int4) AND (f.finished_at, f.node) < (@at::timestamptz, @node::int4)
 ORDER BY f.finished_at DESC, f.node DESC LIMIT @max_rows;

-- name: AttemptEvents :many
SELECT a.node, a.turn, a.finished_at, a.attempt, a.how, COALESCE(a.worker, '')::text AS worker, left(COALESCE(a.error, ''), 2000)::text AS error
  FROM attempts a
 WHERE a.workflow_id = @workflow_id AND a.node > 0 AND (@one_node::int4 = -1 OR a.node = @one_node::int4) AND (a.finished_at, a.node, a.turn) < (@at::timestamptz, @node::int4, @turn::int4)
 ORDER BY a.finished_at DESC, a.node DESC, a.turn DESC LIMIT @max_rows;

-- name: BatchEvents :many
SELECT b.node, b.finished_at, b.outcome, COALESCE(b.name, '')::text AS name
  FROM batches b
 WHERE b.workflow_id = @workflow_id AND b.state = StateEnded() AND (@one_node::int4 = -1 OR b.node = @one_node::int4) AND (b.finished_at, b.node) < (@at::timestamptz, @node::int4)
 ORDER BY b.finished_at DESC, b.node DESC LIMIT @max_rows;

-- name: AuditEvents :many
-- It omits decisions, since the signal or rejection that each one causes is an event already.
SELECT a.id, COALESCE(a.node, 0)::int4 AS node, a.at, a.action, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author
  FROM audit a
 WHERE a.workflow_id = @workflow_id AND (@one_node::int4 = -1 OR COALESCE(a.node, 0) = @one_node::int4) AND (a.at, a.id) < (@at::timestamptz, @id::int8)
   AND a.action NOT IN ('decide', 'decide by link')
 ORDER BY a.at DESC, a.id DESC LIMIT @max_rows;

-- name: JobActions :many
-- What was done to a job; to what is around it, if that concerns its members, up
-- to a time; and the append that may have added it.
(SELECT a.id, COALESCE(a.node, 0)::int4 AS node, a.at, a.action, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author FROM audit a
  WHERE a.workflow_id = @workflow_id AND a.node = @node::int4 AND a.action IN ('retry', 'rerun', 'cancel', 'force cancel', 'dismiss', 'skip', 'leave out', 'give up', 'run now', 'signal', 'reject', 'marked', 'dismiss mark', 'waive undo', 'replace answer')
  ORDER BY a.id DESC LIMIT @max_rows)
UNION ALL
(SELECT a.id, COALESCE(a.node, 0), a.at, a.action, COALESCE(a.note, ''), COALESCE(a.author, '') FROM audit a
  WHERE a.workflow_id = @workflow_id AND a.node = ANY(@around::int4[]) AND a.action IN ('retry', 'rerun', 'cancel', 'force cancel', 'pause', 'resume') AND a.at <= @until::timestamptz
  ORDER BY a.id DESC LIMIT @max_rows)
UNION ALL
(SELECT a.id, COALESCE(a.node, 0), a.at, a.action, COALESCE(a.note, ''), COALESCE(a.author, '') FROM audit a
  WHERE a.workflow_id = @workflow_id AND a.action = 'append' AND a.node <= @node::int4
  ORDER BY a.node DESC LIMIT 1);

-- name: RetriesAt :many
-- Retries of any node at certain times.
SELECT a.id, COALESCE(a.node, 0)::int4 AS node, a.at, a.action, COALESCE(a.note, '')::text AS note, COALESCE(a.author, '')::text AS author FROM audit a
 WHERE a.workflow_id = @workflow_id AND a.action IN ('retry', 'rerun') AND a.at = ANY(@ats::timestamptz[]) ORDER BY a.id DESC LIMIT @max_rows;

-- name: BatchesListBound :many
-- Where a search of the batches stands after @rows rows.
SELECT b.workflow_id, b.node FROM batches b WHERE (b.workflow_id, b.node) < (@workflow_id, @node::int4)
 ORDER BY b.workflow_id DESC, b.node DESC OFFSET @rows LIMIT 1;

-- name: BatchesListBetween :many
SELECT b.* FROM batches b
 WHERE (b.workflow_id, b.node) < (@workflow_id, @node::int4) AND (b.workflow_id, b.node) >= (@low_workflow_id, @low_node::int4)
   AND (@name::text = '' OR b.name = @name::text)
   AND (b.state = StateBlocked() AND @blocked::bool OR b.state = StateReleased() AND @running::bool OR b.state = StateEnded() AND b.outcome & @outcomes::int4 <> 0)
 ORDER BY b.workflow_id DESC, b.node DESC LIMIT @max_rows;

-- name: RunningBatches :many
-- Running batches, those of the newest running workflow first, behind a position
-- and down to a workflow.
SELECT b.* FROM (SELECT w.id FROM workflows w WHERE w.state = StateReleased() AND w.id <= @workflow_id AND w.id >= @low_workflow_id ORDER BY w.id DESC) w
 CROSS JOIN LATERAL (
    SELECT * FROM batches i WHERE i.workflow_id = w.id AND i.state = StateReleased() AND (i.workflow_id, i.node) < (@workflow_id, @node::int4)
       AND (@name::text = '' OR i.name = @name::text) ORDER BY i.node DESC LIMIT @max_rows::int4) b
 LIMIT @max_rows::int4;

-- name: WorkflowNames :many
SELECT id, COALESCE(name, '')::text AS name, flags FROM workflows WHERE id = ANY(@ids::uuid[]);

-- name: BatchesAround :many
-- Names of batches or flows, and of all around them but the root. single: as in BatchAncestry.
WITH RECURSIVE up AS (
    SELECT unnest(@ids::uuid[]) AS workflow_id, 0::int4 AS node, unnest(@nodes::int4[]) AS parent, ''::text AS name
    UNION
    SELECT up.workflow_id, up.parent, n.parent, COALESCE(n.name, '') FROM up CROSS JOIN LATERAL (
        SELECT b.parent, b.name FROM batches b WHERE b.workflow_id = up.workflow_id AND b.node = up.parent
        UNION ALL
        SELECT COALESCE(j.batch, 0), j.name FROM jobs j WHERE j.workflow_id = up.workflow_id AND j.node = up.parent
        UNION ALL
        SELECT COALESCE(f.batch, 0), f.name FROM finished_jobs f WHERE f.workflow_id = up.workflow_id AND f.node = up.parent
           AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        LIMIT 1) n
     WHERE up.parent <> 0
)
SELECT up.workflow_id::uuid AS workflow_id, up.node::int4 AS node, up.parent::int4 AS parent, up.name::text AS name,
       (up.node = 1 AND (SELECT w.flags & FlagFlow() <> 0 FROM workflows w WHERE w.id = up.workflow_id) IS TRUE)::bool AS single
  FROM up WHERE up.node <> 0;

-- name: MemberCounts :many
-- Open jobs directly in batches that have few of them, by state.
SELECT (r.ord)::int4 AS ord, (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state, count(*) AS jobs
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@los::int4[]) AS lo, unnest(@his::int4[]) AS hi) r
  JOIN jobs j ON j.workflow_id = ANY(ARRAY[r.id]) AND j.node BETWEEN r.lo AND r.hi AND j.batch = r.node
 GROUP BY 1, 2;

-- name: LeasedMembers :many
-- Leased jobs by the batch they are in.
SELECT j.workflow_id, j.batch, count(*) AS jobs
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  CROSS JOIN LATERAL (SELECT i.workflow_id, i.batch, i.state FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node LIMIT 1) j
 WHERE j.state = StateReleased() AND j.batch > 0 GROUP BY 1, 2;

-- name: BatchJobCounts :many
-- Open jobs directly in a batch, by state.
SELECT (CASE WHEN j.state = StateBlocked() THEN APIStateBlocked() WHEN j.node = ANY(@leased::int4[]) THEN APIStateRunning() WHEN j.run_at <= @now::timestamptz THEN APIStateAvailable() WHEN j.attempt = 0 THEN APIStateScheduled() ELSE APIStateRetryable() END)::int4 AS state, count(*) AS jobs
  FROM jobs j WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4 AND COALESCE(j.batch, 0) = @batch::int4 GROUP BY 1;

-- name: NestedBatches :many
SELECT * FROM batches WHERE workflow_id = @workflow_id AND node BETWEEN @lo::int4 AND @hi::int4 AND parent = @batch::int4 ORDER BY node LIMIT @max_rows;

-- name: NestedCounts :many
SELECT state, count(*) AS batches FROM batches
 WHERE workflow_id = @workflow_id AND node BETWEEN @lo::int4 AND @hi::int4 AND parent = @batch::int4 AND state <> StateEnded() GROUP BY 1;

-- name: EndedSince :one
-- Direct members of a batch that ended since.
SELECT (SELECT count(*) FROM finished_jobs f WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4
           AND COALESCE(f.batch, 0) = @batch::int4 AND f.finished_at >= @since::timestamptz)
     + (SELECT count(*) FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN @lo::int4 AND @hi::int4
           AND b.parent = @batch::int4 AND b.finished_at >= @since::timestamptz) AS ended;

-- name: FailedWithin :many
-- Failed jobs in a batch and in those inside it, by number. Its range may also span other nodes, such as calls.
WITH RECURSIVE inside AS (
    SELECT @batch::int4 AS node, @lo::int4 AS lo, @hi::int4 AS hi
    UNION ALL
    SELECT n.node, n.lo, n.hi FROM inside i CROSS JOIN LATERAL (
        SELECT b.node, b.lo, b.hi FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN i.lo AND i.hi AND b.parent = i.node OFFSET 0) n
)
SELECT f.node FROM finished_jobs f
 WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4 AND f.outcome = OutcomeFailed()
   AND (f.batch = @batch::int4 OR f.batch IN (SELECT inside.node FROM inside))
 ORDER BY f.node LIMIT @max_rows;

-- name: WaitingWithin :many
-- The same of released open jobs, those that have been due longest first, and then of parked flows.
WITH RECURSIVE inside AS (
    SELECT @batch::int4 AS node, @lo::int4 AS lo, @hi::int4 AS hi
    UNION ALL
    SELECT n.node, n.lo, n.hi FROM inside i CROSS JOIN LATERAL (
        SELECT b.node, b.lo, b.hi FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN i.lo AND i.hi AND b.parent = i.node OFFSET 0) n
)
SELECT j.node FROM jobs j
 WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4 AND (j.state = StateReleased() OR j.flags & FlagParked() <> 0)
   AND (j.batch = @batch::int4 OR j.batch IN (SELECT inside.node FROM inside))
 ORDER BY j.state DESC, j.run_at, j.node LIMIT @max_rows;

-- name: RunTimesOfCards :many
-- For each card, the length of the union of its ended jobs' last attempts, in seconds. It reads at most @max_rows jobs, by number.
SELECT (s.card)::int4 AS card, sum(greatest(date_part('epoch', s.finished_at - greatest(s.started_at, s.covered_to)), 0))::float8 AS seconds
  FROM (SELECT c.card, c.started_at, c.finished_at,
               max(c.finished_at) OVER (PARTITION BY c.card ORDER BY c.started_at ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS covered_to
          FROM (SELECT (@cards::int4[])[width_bucket(f.node, @los::int4[])] AS card, f.started_at, f.finished_at
                  FROM (SELECT i.node, i.route, i.flags, i.started_at, i.finished_at FROM finished_jobs i
                         WHERE i.workflow_id = @workflow_id AND i.node <= @last_node::int4 ORDER BY i.node LIMIT @max_rows::int4) f
                 WHERE f.started_at IS NOT NULL AND f.route >= 0 AND coalesce(f.flags, 0) & @flow_flag::int4 = 0) c
         WHERE c.card IS NOT NULL) s
 GROUP BY 1;

-- name: BatchesWithin :many
-- A batch and those inside it, at any depth, but not those of flows.
WITH RECURSIVE inside AS (
    SELECT @batch::int4 AS node, @lo::int4 AS lo, @hi::int4 AS hi
    UNION ALL
    SELECT n.node, n.lo, n.hi FROM inside i CROSS JOIN LATERAL (
        SELECT b.node, b.lo, b.hi FROM batches b WHERE b.workflow_id = @workflow_id AND b.node BETWEEN i.lo AND i.hi AND b.parent = i.node OFFSET 0) n
)
SELECT (inside.node)::int4 AS node FROM inside;

-- name: RankedJobs :many
-- The next jobs of a range of nodes in the order of their ranks. By duration, the rank is the negative duration in microseconds.
-- Otherwise it is 0 for a failed job and 1 for any other. The conditions only spare the caller most rows that do not match.
SELECT (r.rank)::int8 AS rank, (r.node)::int4 AS node
  FROM (SELECT f.node, CASE WHEN NOT @by_duration::bool THEN (f.outcome <> OutcomeFailed())::int4::int8
                            WHEN coalesce(f.flags, 0) & @flow_flag::int4 <> 0 THEN 0
                            ELSE coalesce((date_part('epoch', f.started_at - f.finished_at) * 1000000)::int8, 0) END AS rank
          FROM finished_jobs f
         WHERE f.workflow_id = @workflow_id AND f.node BETWEEN @lo::int4 AND @hi::int4 AND f.outcome & @outcomes::int4 <> 0
           AND (@any_batch::bool OR coalesce(f.batch, 0) IN (SELECT unnest(@batches::int4[])))
           AND (@any_route::bool OR f.route = ANY(@routes::int4[]))
           AND (@args::text = '' OR f.flags & @large_args_flag::int4 <> 0 OR strpos(lower(encode(f.args, 'escape') COLLATE "C"), @args::text) > 0)
           AND (cardinality(@errors::text[]) = 0 OR f.error ILIKE ALL (@errors::text[]))
        UNION ALL
        SELECT j.node, (NOT @by_duration::bool)::int4::int8
          FROM jobs j
         WHERE j.workflow_id = @workflow_id AND j.node BETWEEN @lo::int4 AND @hi::int4
           AND (j.state = StateBlocked() AND @blocked::bool
             OR j.state = StateReleased() AND (j.run_at <= @now::timestamptz AND @available::bool
                              OR j.run_at > @now::timestamptz AND j.attempt = 0 AND @scheduled::bool
                              OR j.run_at > @now::timestamptz AND j.attempt > 0 AND @retryable::bool)
             OR j.node IN (SELECT unnest(@leased::int4[])))
           AND (@any_batch::bool OR coalesce(j.batch, 0) IN (SELECT unnest(@batches::int4[])))
           AND (@any_route::bool OR j.route = ANY(@routes::int4[]))
           AND (@args::text = '' OR j.flags & @large_args_flag::int4 <> 0 OR strpos(lower(encode(j.args, 'escape') COLLATE "C"), @args::text) > 0)) r
 WHERE (r.rank, r.node) > (@after_rank::int8, @after_node::int4)
 ORDER BY 1, 2 LIMIT @max_rows::int4;
