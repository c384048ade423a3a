-- Results that handlers keep for their next attempt. See flush.sql for "state + 0" and
-- "ANY(ARRAY[...])".

-- name: StoreSteps :many
-- Steps of jobs whose attempts go on. The lock on their rows orders this with the end of
-- an attempt: that one has the steps, or they are refused. A row that somebody else has
-- locked is left for another time, or two who lock many would block each other. A step
-- that comes again is written again: only then does the commit tell that it is durable.
-- One that is there without a result is of an earlier life of the job.
INSERT INTO steps AS s (workflow_id, node, turn, name, ran_us, result)
SELECT j.workflow_id, j.node, j.turn, r.name, r.ran, r.result
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn,
               unnest(@names::text[]) AS name, unnest(@rans::int8[]) AS ran, unnest(@results::bytea[]) AS result) r
  JOIN jobs j ON j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node AND j.turn = r.turn AND j.state + 0 = StateReleased()
   FOR SHARE OF j SKIP LOCKED
ON CONFLICT (workflow_id, node, name) 
   DO UPDATE SET stored_at = excluded.stored_at, ran_us = excluded.ran_us, turn = excluded.turn, result = excluded.result
                 WHERE s.result IS NULL OR s.result = excluded.result
RETURNING workflow_id, node, name;

-- name: FindSteps :many
-- Why steps were not stored: whether their attempts go on, and what is there instead.
SELECT (r.ord)::int4 AS ord, (j.turn IS NOT NULL)::bool AS running, s.result
  FROM (SELECT unnest(@ords::int4[]) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn, unnest(@names::text[]) AS name) r
  LEFT JOIN jobs j ON j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node AND j.turn = r.turn AND j.state + 0 = StateReleased()
  LEFT JOIN steps s ON s.workflow_id = ANY(ARRAY[r.id]) AND s.node = r.node AND s.name = r.name;

-- name: StepTotals :many
-- What an attempt finds: the life of its job, how much is stored, and what says how many attempts it has.
-- See FindHolders for the subqueries.
SELECT j.workflow_id, j.node, coalesce(j.life, 0)::int4 AS life, t.steps, t.bytes, j.attempt, j.opts,
       (coalesce(j.flags, 0) & FlagProducer() <> 0)::bool AS is_producer, coalesce(j.batch, 0)::int4 AS batch
  FROM (SELECT unnest((SELECT @ids::uuid[])) AS id, unnest((SELECT @nodes::int4[])) AS node) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.life, i.attempt, i.opts, i.flags, i.batch FROM jobs i WHERE i.workflow_id = r.id AND i.node = r.node OFFSET 0) j
 CROSS JOIN LATERAL (SELECT count(*)::int4 AS steps, coalesce(sum(octet_length(s.result)), 0)::int8 AS bytes
                       FROM steps s WHERE s.workflow_id = j.workflow_id AND s.node = j.node) t;

-- name: ToleratesFailures :one
-- Batch 0 is the workflow.
SELECT (CASE WHEN @batch::int4 = 0 THEN EXISTS (SELECT FROM workflows w WHERE w.id = @id::uuid AND (w.tolerance_count > 0 OR w.tolerance_percent > 0))
             ELSE EXISTS (SELECT FROM batches b WHERE b.workflow_id = @id::uuid AND b.node = @batch::int4 AND (b.tolerance_count > 0 OR b.tolerance_percent > 0))
        END)::bool;

-- name: StepsOfJobs :many
-- All results of some jobs. Like ReadSteps, it omits the steps of an earlier life, which have no result.
SELECT s.workflow_id, s.node, s.name, s.result
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 CROSS JOIN LATERAL (SELECT i.workflow_id, i.node, i.name, i.result FROM steps i
                      WHERE i.workflow_id = r.id AND i.node = r.node AND i.result IS NOT NULL ORDER BY i.name) s;

-- name: ReadSteps :many
-- Results in the order of their names, as many as begin within so many bytes.
SELECT r.name, r.result
  FROM (SELECT s.name, s.result, sum(octet_length(s.result)) OVER (ORDER BY s.name) - octet_length(s.result) AS before
          FROM steps s WHERE s.workflow_id = @workflow_id AND s.node = @node AND s.name > @after) r
 WHERE r.before < @bytes::int8 ORDER BY r.name;

-- name: ListSteps :many
-- For people: the newest ones, with the first bytes of what is stored.
SELECT s.name, s.stored_at, s.ran_us, substr(s.result, 1, @bytes::int4)::bytea AS result, coalesce(octet_length(s.result), 0)::int4 AS size
  FROM (SELECT i.* FROM steps i WHERE i.workflow_id = @workflow_id AND i.node = @node ORDER BY i.stored_at DESC, i.name DESC LIMIT @max_rows) s
 ORDER BY s.stored_at DESC, s.name DESC;

-- name: DropStepResults :exec
-- Of jobs that have just succeeded: nobody will ask for them. As a plain join, a plan from a new database looks
-- through the whole history for each step.
UPDATE steps s SET result = NULL
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn) r
 CROSS JOIN LATERAL (SELECT f.turn, f.outcome FROM finished_jobs f WHERE f.workflow_id = r.id AND f.node = r.node LIMIT 1) ended
 WHERE ended.turn = r.turn + 1 AND ended.outcome = OutcomeSucceeded() AND s.workflow_id = ANY(ARRAY[r.id]) AND s.node = r.node;

-- name: ForgetSteps :exec
-- Of jobs that begin anew.
DELETE FROM steps s USING (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
 WHERE s.workflow_id = ANY(ARRAY[r.id]) AND s.node = r.node;

-- name: ForgetFailedSteps :exec
-- Of jobs that somebody retries. A failure stays if a step that began after it has succeeded:
-- that one may have undone other work because of it. See internal/payload/failedstep for chr(21).
DELETE FROM steps s
 USING (SELECT r.id, r.node, (SELECT max(l.stored_at - l.ran_us * interval '1 microsecond') FROM steps l
                               WHERE l.workflow_id = r.id AND l.node = r.node AND ascii(l.name) <> 21) AS began
          FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r OFFSET 0) x
 WHERE s.workflow_id = ANY(ARRAY[x.id]) AND s.node = x.node AND ascii(s.name) = 21 AND (x.began IS NULL OR x.began <= s.stored_at);

-- name: RenewAttempts :exec
-- Of jobs whose attempts have just stored a step, so that StoreSteps holds their rows. They also forget their lost workers.
UPDATE jobs j SET entered = coalesce(j.entered, j.xmin), max_attempts = greatest(j.max_attempts, r.most), losses = 0
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node, unnest(@turns::int4[]) AS turn, unnest(@mosts::int2[]) AS most) r
 WHERE j.workflow_id = ANY(ARRAY[r.id]) AND j.node = r.node AND j.turn = r.turn AND (j.max_attempts < r.most OR j.losses <> 0)
   AND EXISTS (SELECT FROM steps s WHERE s.workflow_id = j.workflow_id AND s.node = j.node AND s.turn = j.turn AND s.stored_at = now() OFFSET 0);

-- name: FindDone :many
-- Jobs that an attempt of their present life has finished in its own transaction.
SELECT d.workflow_id, d.node, d.result
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) r
  CROSS JOIN LATERAL (SELECT * FROM done_jobs i WHERE i.workflow_id = r.id AND i.node = r.node OFFSET 0) d
  WHERE d.life = (SELECT coalesce(j.life, 0) FROM jobs j WHERE j.workflow_id = d.workflow_id AND j.node = d.node);

-- name: RemoveSteps :exec
-- With all that flows have stored.
WITH d AS (DELETE FROM done_jobs WHERE workflow_id = ANY(@ids::uuid[])),
     c AS (DELETE FROM calls WHERE workflow_id = ANY(@ids::uuid[])),
     o AS (DELETE FROM outbox WHERE workflow_id = ANY(@ids::uuid[])),
     f AS (DELETE FROM flows WHERE workflow_id = ANY(@ids::uuid[]) RETURNING mailbox),
     m AS (DELETE FROM messages WHERE workflow_id = ANY(@ids::uuid[] || ARRAY(SELECT mailbox FROM f WHERE mailbox IS NOT NULL)))
DELETE FROM steps WHERE workflow_id = ANY(@ids::uuid[]);

-- name: RemoveStepsOfDay :exec
WITH d AS (DELETE FROM done_jobs WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid),
     c AS (DELETE FROM calls WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid),
     o AS (DELETE FROM outbox WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid),
     f AS (DELETE FROM flows WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid RETURNING mailbox),
     u AS (DELETE FROM messages WHERE workflow_id = ANY(ARRAY(SELECT mailbox FROM f WHERE mailbox IS NOT NULL))),
     m AS (DELETE FROM messages WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid)
DELETE FROM steps WHERE workflow_id >= @first::uuid AND workflow_id < @last::uuid;
