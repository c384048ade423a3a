-- Unique keys: which run holds one, and which run answers for each submission that
-- had one. Whoever locks runs and keys locks the runs first, and keys in their order.

-- name: KnownSubmissions :many
-- Which of these were submitted before, and whether their run still waits for a key.
SELECT d.workflow_id, d.run, d.key, EXISTS (SELECT FROM unique_keys k WHERE k.next_id = d.run) AS waits
  FROM keyed d WHERE d.workflow_id = ANY(@ids::uuid[]);

-- name: TakeKeys :many
-- Takes the keys that are free.
INSERT INTO unique_keys (key, work, workflow_id, expires_at)
SELECT r.key, r.work, r.id, CASE WHEN r.micros > 0 THEN now() + r.micros * interval '1 microsecond' END
  FROM (SELECT unnest(@keys::text[]) COLLATE "C" AS key, unnest(@works::text[]) AS work, unnest(@ids::uuid[]) AS id, unnest(@fors::int8[]) AS micros) r
 ORDER BY r.key
ON CONFLICT DO NOTHING
RETURNING workflow_id;

-- name: KeyHolders :many
-- A statement of its own, behind TakeKeys: who has them. taken are the runs that have just got theirs.
SELECT key, workflow_id, work, (coalesce(expires_at <= now(), false) AND heddle_ended(workflow_id))::bool AS over,
       (CASE WHEN workflow_id = ANY(@taken::uuid[]) THEN false ELSE heddle_leaving(workflow_id, expires_at, next_id IS NOT NULL) END)::bool AS leaving
  FROM unique_keys WHERE key = ANY(@keys::text[]);

-- name: NoteKeyed :exec
INSERT INTO keyed (workflow_id, run, key, work)
SELECT unnest(@ids::uuid[]), unnest(@runs::uuid[]), unnest(@keys::text[]), unnest(@works::text[]);

-- name: HoldKeysFor :exec
-- For runs that waited for their keys: from their creation.
UPDATE unique_keys k SET expires_at = now() + r.micros * interval '1 microsecond'
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@fors::int8[]) AS micros) r
 WHERE k.workflow_id = r.id AND k.expires_at IS NULL AND r.micros > 0;

-- name: ShortenKeys :exec
-- For new runs of schedules, whose keys must expire at a given time however late their transaction has begun.
UPDATE unique_keys k SET expires_at = r.expires_at
  FROM (SELECT unnest(@ids::uuid[]) AS id, unnest(@expires_ats::timestamptz[]) AS expires_at) r
 WHERE k.workflow_id = r.id AND k.expires_at > r.expires_at;

-- name: ExpireKeyOfEndedRun :exec
-- Lets a key expire now, if its holder has ended and was started by this schedule.
UPDATE unique_keys k SET expires_at = now()
 WHERE k.key = @key AND k.expires_at > now() AND heddle_ended(k.workflow_id)
   AND EXISTS (SELECT FROM schedule_fires f WHERE f.run = ANY(ARRAY[k.workflow_id, heddle_first_run(k.workflow_id)]) AND f.fate = FateStarted() AND f.schedule = @schedule);

-- name: FreeOnFailure :exec
-- Notes that these holders lose their keys if they fail or are cancelled.
UPDATE keyed d SET held_until = k.expires_at FROM unique_keys k WHERE k.workflow_id = ANY(@ids::uuid[]) AND d.workflow_id = k.workflow_id;

-- name: LockKey :many
-- Of a run that holds it. What follows in later statements sees what this one has
-- waited for.
SELECT next_id, next_body, (expires_at IS NOT NULL)::bool AS kept, heddle_leaving(workflow_id, expires_at, next_id IS NOT NULL)::bool AS leaving
  FROM unique_keys WHERE key = @key AND workflow_id = @holder FOR UPDATE;

-- name: WorkOf :one
SELECT work FROM keyed WHERE workflow_id = @id;

-- name: SetNext :exec
UPDATE unique_keys SET next_id = @next_id::uuid, next_body = @next_body::bytea, next_at = coalesce(next_at, now()) WHERE key = @key;

-- name: RewriteUnborn :execrows
-- Gives other content to a holder that still lies in the inbox, unless somebody is importing it.
UPDATE submissions SET body = @body
 WHERE part = 0 AND workflow_id = (SELECT s.workflow_id FROM submissions s WHERE s.workflow_id = @holder AND s.part = 0 AND s.parts = 1 FOR UPDATE SKIP LOCKED)
   AND NOT EXISTS (SELECT FROM workflows w WHERE w.id = @holder)
   AND NOT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = ANY(ARRAY[@holder::uuid]) AND j.node = 1)
   AND NOT EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = @holder AND f.node = 1);

-- name: MergeNext :exec
-- The run that waits for a key becomes one with its holder.
WITH dropped AS (UPDATE unique_keys SET next_id = NULL, next_at = NULL, next_body = NULL WHERE unique_keys.key = @key)
UPDATE keyed SET run = @holder WHERE run = @next_id;

-- name: RunsQueuedBehind :many
-- The runs that wait for the keys of these holders.
SELECT k.next_id::uuid FROM unnest(@holders::uuid[]) r (id)
 CROSS JOIN LATERAL (SELECT i.next_id FROM unique_keys i WHERE i.workflow_id = r.id OFFSET 0) k
 WHERE k.next_id IS NOT NULL;

-- name: QueuedSubmission :many
SELECT workflow_id AS holder, next_body FROM unique_keys WHERE next_id = @id::uuid;

-- name: DropQueuedSubmission :execrows
-- It changes nothing if the key has changed hands, or a later submission has replaced the content of the queued run.
WITH dropped AS (
    UPDATE unique_keys SET next_id = NULL, next_at = NULL, next_body = NULL
     WHERE next_id = @id::uuid AND unique_keys.workflow_id = @holder AND next_body = @body::bytea
    RETURNING 1
)
UPDATE keyed SET never_held = true WHERE run = @id::uuid AND EXISTS (SELECT FROM dropped);

-- name: HasStarted :one
-- Whether a job of a run has ended, or begun in vain, or a flow has made a call. A flow has also begun if it has
-- stored anything else, or if Again has started its run; earlier releases do not set the flag then.
SELECT (EXISTS (SELECT FROM finished_jobs f WHERE f.workflow_id = @id) OR EXISTS (SELECT FROM attempts a WHERE a.workflow_id = @id AND a.node > 0)
        OR EXISTS (SELECT FROM calls c WHERE c.workflow_id = @id)
        OR EXISTS (SELECT FROM jobs j WHERE j.workflow_id = ANY(ARRAY[@id::uuid]) AND j.flags & FlagBegun() <> 0)
        OR EXISTS (SELECT FROM flows x WHERE x.workflow_id = @id AND num_nonnulls(x.origin) > 0))::bool;

-- name: HasMessages :one
SELECT (EXISTS (SELECT FROM messages m WHERE m.workflow_id = @id) OR heddle_mailbox(@id::uuid, 1) <> @id::uuid)::bool;

-- name: LockKeys :exec
-- The first of three at the end of runs: see PassKeys and FreeKeys. All of it comes
-- last in its transaction.
SELECT 1 FROM unique_keys WHERE workflow_id = ANY(@ids::uuid[]) ORDER BY key FOR UPDATE;

-- name: PassKeys :exec
-- The run that waits for the end gets the key, and its submission goes to the inbox.
-- If both are runs of one flow, it also gets the unread messages that were meant for whoever has the key.
-- The ids may be those of stale reports: a run that goes on keeps its key.
WITH ended AS (
    SELECT k.key, k.next_id, k.next_at, k.next_body, k.work, heddle_mailbox(k.workflow_id, 1) AS box,
           coalesce((SELECT d.work FROM keyed d WHERE d.workflow_id = k.next_id), k.work) AS next_work
      FROM unique_keys k
     WHERE k.workflow_id = ANY(@ids::uuid[]) AND k.next_id IS NOT NULL
       AND (heddle_ended(k.workflow_id) OR EXISTS ( -- or it is a flow that has ended, and only a repair keeps its run open
            SELECT FROM workflows w WHERE w.id = k.workflow_id AND w.flags & FlagFlow() <> 0 AND w.succeeded + w.failed + w.cancelled = w.total OFFSET 0))
), passed AS (
    UPDATE unique_keys k SET workflow_id = e.next_id, expires_at = NULL, next_id = NULL, next_at = NULL, next_body = NULL, work = e.next_work
      FROM ended e WHERE k.key = e.key
), mail AS (
    UPDATE messages m SET workflow_id = e.next_id
      FROM ended e WHERE m.workflow_id = ANY(ARRAY[e.box]) AND m.node + 0 = 1 AND e.next_work = e.work AND (m.start IS NOT NULL OR m.follows_key)
), put AS (
    INSERT INTO submissions (workflow_id, part, parts, created_at, body, written_by) SELECT e.next_id, 0, 1, e.next_at, e.next_body, NULL FROM ended e RETURNING 1
)
SELECT pg_notify('heddle_submissions', '') FROM put;

-- name: FreeKeys :exec
DELETE FROM unique_keys k
 WHERE k.workflow_id = ANY(@ids::uuid[])
   AND (heddle_ended(k.workflow_id) OR EXISTS ( -- or it is a flow that has ended, and only a repair keeps its run open
        SELECT FROM workflows w WHERE w.id = k.workflow_id AND w.flags & FlagFlow() <> 0 AND w.succeeded + w.failed + w.cancelled = w.total OFFSET 0))
   AND CASE WHEN k.expires_at IS NULL OR k.expires_at <= now() THEN true
            WHEN EXISTS (SELECT FROM keyed d WHERE d.workflow_id = ANY(@ids::uuid[]) AND d.workflow_id = k.workflow_id AND d.held_until IS NOT NULL) THEN heddle_failed(k.workflow_id)
            ELSE false END;

-- name: KeepKeys :exec
-- Runs that go on again keep a key that they still have, for as long as they go on.
UPDATE unique_keys SET expires_at = CASE WHEN expires_at > now() THEN expires_at END WHERE workflow_id = ANY(@ids::uuid[]);

-- name: TakeKeysAgain :exec
-- And take one again that they have lost; if by their failure, for the rest of its time.
WITH held AS (UPDATE keyed SET never_held = NULL WHERE keyed.run = ANY(@ids::uuid[]) AND never_held)
INSERT INTO unique_keys (key, work, workflow_id, expires_at)
SELECT d.key, d.work, d.workflow_id, CASE WHEN d.held_until > now() THEN d.held_until END FROM keyed d
 WHERE d.workflow_id = ANY(@ids::uuid[]) AND d.run = d.workflow_id
 ORDER BY d.key
ON CONFLICT DO NOTHING;

-- name: LostKeys :many
-- Those that others have taken meanwhile. Without a holder: it has just ended.
SELECT d.key, k.workflow_id AS holder FROM keyed d LEFT JOIN unique_keys k ON k.key = d.key
 WHERE d.workflow_id = ANY(@ids::uuid[]) AND d.run = d.workflow_id AND k.workflow_id IS DISTINCT FROM d.workflow_id;

-- name: RunOf :many
-- Which run answers for a submission, and whether it waits for the end of another.
SELECT d.run, k.workflow_id AS holder, d.key FROM keyed d LEFT JOIN unique_keys k ON k.next_id = d.run WHERE d.workflow_id = @id;

-- name: HolderOf :many
SELECT workflow_id, (coalesce(expires_at > now(), true) OR NOT heddle_ended(workflow_id))::bool AS holds FROM unique_keys WHERE key = @key;

-- name: LastOfKey :many
SELECT run FROM keyed WHERE key = @key AND never_held IS NOT TRUE ORDER BY workflow_id DESC LIMIT 1;

-- name: KeysOfRuns :many
SELECT workflow_id, key FROM keyed WHERE workflow_id = ANY(@ids::uuid[]) AND run = workflow_id;

-- name: RunsOfKey :many
SELECT workflow_id FROM keyed WHERE key = @key AND run = workflow_id ORDER BY workflow_id DESC LIMIT @max_rows;

-- name: KeyedWorkflows :many
SELECT w.* FROM keyed d CROSS JOIN LATERAL (SELECT * FROM workflows i WHERE i.id = d.workflow_id LIMIT 1) w
 WHERE d.key = @key AND d.run = d.workflow_id AND d.workflow_id < @id
   AND (@name::text = '' OR w.name = @name) AND (w.state = StateReleased() AND @running::bool OR w.state = StateEnded() AND w.outcome & @outcomes::int4 <> 0)
 ORDER BY d.workflow_id DESC LIMIT @max_rows;

-- name: ForgetKeys :execrows
-- Somebody deletes the runs, or what is left of them. The key of a series' row stays, or the next reading would start it again.
DELETE FROM unique_keys WHERE workflow_id = ANY(@ids::uuid[]) AND key !~ '^heddle-row-[0-9a-f]{16}-[0-9a-f]{24}$';

-- name: ForgetKeyed :exec
DELETE FROM keyed WHERE run = ANY(@ids::uuid[]);

-- name: ForgetKeyedOfDay :exec
DELETE FROM keyed WHERE run >= @first::uuid AND run < @last::uuid;

-- name: ForgetOldKeyed :exec
-- What joined a run that is no longer known but for its key.
DELETE FROM keyed d WHERE d.workflow_id < @before::uuid AND d.run <> d.workflow_id AND NOT EXISTS (SELECT FROM keyed r WHERE r.workflow_id = d.run);

-- name: FreeOldKeys :exec
-- Keys whose time is over, and that nobody has asked for.
DELETE FROM unique_keys k
 WHERE k.expires_at <= least(now(), @engine_time::timestamptz) - interval '1 hour' AND k.next_id IS NULL AND heddle_ended(k.workflow_id);
