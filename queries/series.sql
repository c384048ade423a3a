-- The unique keys by which a series remembers its rows; see package series. Those of one series have one prefix. After
-- it, the key of a row has hexadecimal digits, and the note that a row was freed has a ~.

-- name: MissingRows :many
SELECT r.hash::text FROM (SELECT generate_subscripts(@hashes::text[], 1) AS ord, unnest(@hashes::text[]) AS hash) r
 WHERE NOT EXISTS (SELECT FROM unique_keys k WHERE k.key = (@prefix::text || r.hash) COLLATE "C" OFFSET 0)
 ORDER BY r.ord;

-- name: SeriesHasKeys :one
SELECT coalesce((SELECT starts_with(k.key, @prefix::text) FROM unique_keys k WHERE k.key > @prefix::text ORDER BY k.key LIMIT 1), false)::bool;

-- name: FreedGroups :many
SELECT split_part(k.key, '~', 2)::text FROM unique_keys k WHERE k.key > @prefix::text || '~' AND k.key < @prefix::text || '~~';

-- name: BusiestDayOfSeries :one
-- The id of a run begins with its time in milliseconds. Keys without a run have no work.
SELECT coalesce(max(d.runs), 0)::int4
  FROM (SELECT count(*) AS runs
          FROM (SELECT ('x' || translate(left(k.workflow_id::text, 13), '-', ''))::bit(48)::int8 / 86400000 AS day
                  FROM unique_keys k WHERE k.key > @prefix::text AND k.key < @prefix::text || '~' AND k.work <> '') s
         WHERE s.day >= floor(extract(epoch FROM now()) / 86400) - @days::int4 GROUP BY s.day) d;

-- name: HoldRows :execrows
-- The id is that of no run, as after retention.
INSERT INTO unique_keys (key, work, workflow_id, expires_at)
SELECT r.key, '', @id::uuid, 'infinity' FROM (SELECT (@prefix::text || unnest(@hashes::text[])) COLLATE "C" AS key) r ORDER BY r.key
ON CONFLICT DO NOTHING;

-- name: FreeRows :execrows
WITH freed AS (
    DELETE FROM unique_keys k WHERE k.key = ANY(@keys::text[]) AND heddle_ended(k.workflow_id) RETURNING k.key
)
INSERT INTO unique_keys (key, work, workflow_id, expires_at)
SELECT @prefix::text || '~' || substr(f.key, length(@prefix::text) + 1, @group_digits::int4) || '~' || gen_random_uuid()::text, '', gen_random_uuid(), 'infinity'
  FROM freed f;
