-- The row is read by its key: a long snapshot leaves the table with many empty pages.
-- name: Seat :one
SELECT cluster_id, term, beat, coalesce(holder, '')::text AS holder, workers, features FROM seat WHERE one;

-- Only other replicas look at the beat, so a holder that is alone just reads. A replica adds its row before its first look.
-- had_company: the holder has seen another replica lately. Its row looks old if the clock has jumped.
-- name: BeatSeat :one
WITH beaten AS (
    UPDATE seat s SET beat = s.beat + 1, workers = @workers
     WHERE s.one AND s.term = @term AND s.holder = @name::text
       AND (s.workers <> @workers OR @had_company::bool
            OR EXISTS (SELECT FROM replicas r WHERE r.name <> @name::text AND r.seen_at > now() - interval '1 min'))
    RETURNING s.cluster_id, s.term, s.beat, s.holder, s.workers, s.features
)
SELECT b.cluster_id, b.term, b.beat, coalesce(b.holder, '')::text AS holder, b.workers, b.features FROM beaten b
UNION ALL
SELECT u.cluster_id, u.term, u.beat, coalesce(u.holder, ''), u.workers, u.features FROM seat u WHERE u.one AND NOT EXISTS (SELECT FROM beaten);

-- name: TakeSeat :one
SELECT heddle_take_seat(@name, @term, @beat);

-- The youngest replica is the last one that a deploy stops. One below the level of abilities in use cannot lead.
-- name: GiveSeat :one
UPDATE seat SET beat = beat + 1, holder = (
    SELECT r.name FROM replicas r WHERE r.name <> @name::text AND (@heir::text = '' OR r.name = @heir::text) AND r.seen_at > now() - interval '15 s'
       AND coalesce((r.features ->> 'abilities')::int8, 0) >= coalesce((seat.features ->> 'abilities')::int8, 0)
     ORDER BY r.misses <> '', r.started_at DESC LIMIT 1)
 WHERE one AND term = @term AND holder = @name::text RETURNING coalesce(holder, '')::text AS holder;

-- name: RaiseSeatFeatures :execrows
UPDATE seat SET features = features || @features::jsonb WHERE one AND term = @term AND holder = @name::text;

-- name: HoldSeat :exec
SELECT heddle_hold_seat(@term, @timeline);

-- name: AppendToSeat :exec
SELECT heddle_append(@term, @timeline, @indexes::int8[], @entries::bytea[]);

-- name: SeatLog :many
SELECT index, entry FROM seat_log ORDER BY index;

-- name: TrimSeatLog :exec
DELETE FROM seat_log WHERE index BETWEEN @first AND @last;

-- name: SeatSnapshot :many
SELECT body FROM seat_snapshot;

-- name: KeepSeatSnapshot :exec
INSERT INTO seat_snapshot (body) VALUES (@body) ON CONFLICT (one) DO UPDATE SET body = excluded.body;

-- name: PutReplica :exec
INSERT INTO replicas (name, started_at, version, api, addresses, key, features, misses)
VALUES (@name, now() - make_interval(0,0,0,0,0,0,@age::float8), @version, @api, @addresses::text[], @key, @features, @misses)
ON CONFLICT (name) DO UPDATE SET seen_at = now(), misses = excluded.misses;

-- name: Replicas :many
SELECT name, started_at, version, api, addresses, key, r.features, misses, seen_at > now() - interval '15 s' AS here,
       extract(epoch FROM now() - seen_at)::float8 AS silent_seconds,
       (coalesce((r.features ->> 'abilities')::int8, 0) < (SELECT coalesce((s.features ->> 'abilities')::int8, 0) FROM seat s WHERE s.one))::bool AS too_old
  FROM replicas r WHERE seen_at > now() - interval '1 min' ORDER BY started_at, name;

-- name: ForgetReplicas :exec
DELETE FROM replicas WHERE name = @name OR seen_at < now() - interval '1 min';
