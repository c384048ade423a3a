-- A flow as one thing: the runs of its chain, and lists that have it once.

-- name: ResolveRuns :many
SELECT (r.id)::uuid AS id, heddle_first_run(r.id)::uuid AS first_run, heddle_last_run(r.id)::uuid AS live_run
  FROM (SELECT unnest(@ids::uuid[]) AS id) r;

-- name: CorrectChainCodes :many
-- The codes of the chains that some stored runs are in, unless they are the ones that were guessed.
SELECT c.ord, c.code
  FROM (SELECT (r.ord)::int4 AS ord, r.guess,
               heddle_chain_code(coalesce((SELECT f.origin FROM flows f WHERE f.workflow_id = r.id AND f.node = 1), r.id))::int8 AS code
          FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@guesses::int8[]) AS guess) r OFFSET 0) c
 WHERE c.code <> c.guess;

-- name: PreviousRun :many
-- The run that Again has continued with this one. It is next to it in the order of ids, unless several runs began in one
-- millisecond, or it is the first run, whose id a client has chosen.
SELECT f.workflow_id FROM (
    (SELECT i.workflow_id AS id FROM flows i WHERE i.origin = @first_run::uuid AND i.workflow_id < @id::uuid ORDER BY i.workflow_id DESC LIMIT 10)
    UNION ALL
    SELECT @first_run::uuid
    UNION ALL
    (SELECT i.workflow_id FROM flows i WHERE i.origin = @first_run::uuid AND i.workflow_id > @id::uuid ORDER BY i.workflow_id LIMIT 10)) near
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.continued_by FROM flows i WHERE i.workflow_id = near.id AND i.node = 1 LIMIT 1) f
 WHERE f.continued_by = @id::uuid LIMIT 1;

-- name: LaterRuns :many
-- The runs of a chain other than its first, newest first.
SELECT workflow_id FROM flows WHERE origin = @first_run::uuid AND workflow_id < @before::uuid ORDER BY workflow_id DESC LIMIT @max_rows;

-- name: ContinuedAmong :many
-- Those of some runs that Again has ended.
SELECT workflow_id FROM flows WHERE workflow_id = ANY(@ids::uuid[]) AND node = 1 AND continued_by IS NOT NULL;

-- name: WorkflowsByID :many
SELECT * FROM workflows WHERE id = ANY(@ids::uuid[]);

-- name: OpenLoneFlowsBound :many
-- The conditions of this query and the next three are those of the indexes jobs_lone_flows and finished_lone_flows.
SELECT j.workflow_id FROM jobs j WHERE j.batch IS NULL AND j.flags & FlagFlow() <> 0 AND j.workflow_id < @id
 ORDER BY j.workflow_id DESC OFFSET @rows LIMIT 1;

-- name: OpenLoneFlowsBetween :many
SELECT j.workflow_id FROM jobs j WHERE j.batch IS NULL AND j.flags & FlagFlow() <> 0 AND j.workflow_id < @id AND j.workflow_id >= @low_id
   AND j.route + 0 = ANY(@routes::int4[])
 ORDER BY j.workflow_id DESC LIMIT @max_rows;

-- name: EndedLoneFlowsBound :many
SELECT f.workflow_id FROM finished_jobs f WHERE f.batch IS NULL AND f.flags & FlagFlow() <> 0 AND f.outcome = @outcome AND f.workflow_id < @id
 ORDER BY f.workflow_id DESC OFFSET @rows LIMIT 1;

-- name: EndedLoneFlowsBetween :many
-- Without the runs that Again has ended.
SELECT f.workflow_id FROM finished_jobs f WHERE f.batch IS NULL AND f.flags & FlagFlow() <> 0 AND f.outcome = @outcome
   AND f.workflow_id < @id AND f.workflow_id >= @low_id AND f.route = ANY(@routes::int4[])
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = f.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
 ORDER BY f.workflow_id DESC LIMIT @max_rows;

-- name: CountOpenLoneFlows :one
SELECT count(*) FROM (SELECT FROM jobs j WHERE j.batch IS NULL AND j.flags & FlagFlow() <> 0 ORDER BY j.workflow_id DESC LIMIT @max_rows) x;

-- name: TaggedFlowsBound :many
SELECT t.workflow_id FROM tags t WHERE t.hash = @hash AND t.workflow_id < @id ORDER BY t.workflow_id DESC OFFSET @rows LIMIT 1;

-- name: TaggedFlowsBetween :many
-- The runs whose first job has a tag and is a flow, without those that Again has ended.
SELECT t.workflow_id FROM tags t
 WHERE t.hash = @hash AND t.workflow_id < @id AND t.workflow_id >= @low_id AND t.node = 1
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = t.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
   AND EXISTS (SELECT FROM jobs j WHERE j.workflow_id = t.workflow_id AND j.node = 1 AND j.flags & FlagFlow() <> 0
               UNION ALL
               SELECT FROM finished_jobs f WHERE f.workflow_id = t.workflow_id AND f.node = 1 AND f.flags & FlagFlow() <> 0 OFFSET 0)
 ORDER BY t.workflow_id DESC LIMIT @max_rows;

-- name: KeyedRunsBound :many
SELECT workflow_id FROM keyed WHERE workflow_id < @id ORDER BY workflow_id DESC OFFSET @rows LIMIT 1;

-- name: KeyedRunsBetween :many
-- As LastRunsOfKey, for the unique keys that contain a text. It ignores the case of ASCII letters.
SELECT d.workflow_id FROM keyed d
 WHERE d.workflow_id < @id AND d.workflow_id >= @low_id AND d.run = d.workflow_id AND strpos(lower(d.key), lower((sqlc.arg(part)::text) COLLATE "C")) > 0
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = d.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
 ORDER BY d.workflow_id DESC LIMIT @max_rows;

-- name: LastRunsOfKey :many
-- The runs that have had a unique key, without those that Again has ended.
SELECT d.workflow_id FROM keyed d
 WHERE d.key = @key AND d.run = d.workflow_id AND d.workflow_id < @id
   AND NOT EXISTS (SELECT FROM flows x WHERE x.workflow_id = d.workflow_id AND x.node = 1 AND x.continued_by IS NOT NULL OFFSET 0)
 ORDER BY d.workflow_id DESC LIMIT @max_rows;

-- name: FailedNodes :many
-- The first failed jobs of failed workflows, with the batches and flows around them, in the order of their ends. It omits a
-- job unless all of those have failed too. Of each workflow, it reads so many jobs from its first node on. If it has more,
-- it also reads as many failures of all workflows of these days before its end.
WITH RECURSIVE up AS (
    SELECT r.id, failed.node AS job, failed.finished_at, failed.node
      FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@sizes::int4[]) AS size, unnest(@ends::timestamptz[]) AS ended_at) r
     CROSS JOIN LATERAL (
        SELECT i.node, i.finished_at FROM finished_jobs i WHERE i.workflow_id = r.id AND i.node <= @max_read::int4 AND i.outcome + 0 = OutcomeFailed()
           AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
        UNION
        SELECT o.node, o.finished_at
          FROM (SELECT i.workflow_id, i.node, i.finished_at FROM finished_jobs i
                 WHERE r.size > @max_read::int4 AND i.outcome = OutcomeFailed() AND i.outcome <> OutcomeSucceeded() AND i.finished_at <= r.ended_at
                   AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
                 ORDER BY i.finished_at DESC LIMIT @max_read::int4) o
         WHERE o.workflow_id = r.id) failed
    UNION ALL
    SELECT up.id, up.job, up.finished_at, p.holder FROM up CROSS JOIN LATERAL (
        SELECT b.parent AS holder, b.outcome FROM batches b WHERE b.workflow_id = up.id AND b.node = up.node
        UNION ALL
        SELECT coalesce(f.batch, 0), f.outcome FROM finished_jobs f WHERE f.workflow_id = up.id AND f.node = up.node
           AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
        LIMIT 1) p
     WHERE up.node > 0 AND p.outcome = OutcomeFailed()
), causes AS (
    SELECT up.id, array_agg(up.node) AS nodes, row_number() OVER (PARTITION BY up.id ORDER BY up.finished_at, up.job) AS place
      FROM up GROUP BY up.id, up.job, up.finished_at HAVING min(up.node) = 0
)
SELECT (r.id)::uuid AS id, n.node, n.holder, n.is_batch, n.flags, n.error
  FROM (SELECT DISTINCT c.id, unnest(c.nodes) AS node FROM causes c WHERE c.place <= @max_rows::int4) r
 CROSS JOIN LATERAL (
    SELECT b.node, b.parent AS holder, true AS is_batch, b.flags, ''::text AS error, b.finished_at
      FROM batches b WHERE b.workflow_id = r.id AND b.node = r.node
    UNION ALL
    SELECT f.node, coalesce(f.batch, 0)::int4, false, coalesce(f.flags, 0)::int4, left(coalesce(f.error, ''), 2000)::text, f.finished_at
      FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = r.node AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
    LIMIT 1) n
 ORDER BY n.finished_at, n.node;

-- name: ListeningFlows :many
-- The parked flows after a node that are waiting for a message, among so many open jobs; with a signal, those that
-- are waiting for that one.
SELECT j.node, j.route, j.listens
  FROM (SELECT i.node, i.route, i.listens, i.flags FROM jobs i WHERE i.workflow_id = @id AND i.node > @node ORDER BY i.node LIMIT @max_read::int4) j
 WHERE j.flags & FlagParked() <> 0 AND length(j.listens) > 0 AND position(@signal::bytea IN '\x00'::bytea || j.listens) > 0
 ORDER BY j.node LIMIT @max_rows::int4;

-- name: OtherRunsOfEndedChains :many
-- For runs whose chains have ended: the other runs of those chains that are left, the last run of each at its end.
-- All of it reads one snapshot, so a flow that begins anew meanwhile does not pass for one that has ended.
SELECT (r.id)::uuid AS id, (other.id)::uuid AS other
  FROM (SELECT u.id, heddle_first_run(u.id) AS first_run, heddle_last_run(u.id) AS live_run FROM (SELECT unnest(@ids::uuid[]) AS id) u OFFSET 0) r
 CROSS JOIN LATERAL (
       SELECT f.workflow_id AS id FROM flows f WHERE f.workflow_id = r.first_run AND f.node = 1 AND f.workflow_id <> r.live_run
       UNION ALL
       (SELECT f.workflow_id FROM flows f WHERE f.origin = r.first_run AND f.workflow_id <> r.live_run ORDER BY f.workflow_id)
       UNION ALL
       SELECT f.workflow_id FROM flows f WHERE f.workflow_id = r.live_run AND f.node = 1) other
 WHERE other.id <> r.id AND heddle_ended(r.live_run) AND heddle_ended(other.id)
 LIMIT @max_rows;

-- name: InOpenChains :many
-- Those of some runs whose chain has not ended.
SELECT (r.id)::uuid AS id FROM (SELECT unnest(@ids::uuid[]) AS id) r WHERE NOT heddle_ended(heddle_last_run(r.id));

-- name: BegunAnewSince :many
-- Those of some open runs that Again has started after a snapshot, in a chain that began before an id.
-- With a signal, it leaves out the flows that already have a message.
SELECT j.workflow_id FROM (SELECT unnest(@ids::uuid[]) AS id) r
  CROSS JOIN LATERAL (SELECT i.workflow_id FROM jobs i WHERE i.workflow_id = r.id AND i.node = 1
                         AND NOT heddle_seen(i.entered, i.xmin, CAST(@seen::text AS pg_snapshot)) LIMIT 1) j
  CROSS JOIN LATERAL (SELECT i.origin FROM flows i WHERE i.workflow_id = r.id AND i.node = 1 LIMIT 1) f
 WHERE f.origin < @before::uuid
   AND (@signal::text = '' OR NOT EXISTS (
        SELECT FROM messages m
         WHERE m.scope = ('1/' || coalesce((SELECT 'key ' || d.key FROM keyed d WHERE d.workflow_id = r.id AND d.run = r.id), f.origin::text)) COLLATE "C"
           AND m.signal = @signal::text AND m.id = @message::text));

-- name: FinishedOperationsWith :many
-- Those whose request contains one of some words.
SELECT o.id, o.author, o.request FROM operations o
 WHERE o.finished_at IS NOT NULL AND EXISTS (SELECT FROM (SELECT unnest(@words::bytea[]) AS word) w WHERE position(w.word IN o.request) > 0)
 ORDER BY o.id FOR UPDATE;

-- name: SetOperationRequest :exec
UPDATE operations SET request = @request WHERE id = @id;
