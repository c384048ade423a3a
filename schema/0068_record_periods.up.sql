-- The periods of scheduled runs. Takes ACCESS EXCLUSIVE on schedules, removed_schedules and schedule_fires, for a moment.

-- covered_from: the periods of started runs cover the time from here to fire_at. NULL if an earlier release has started the run.
ALTER TABLE schedule_fires ADD COLUMN covered_from timestamptz;

-- gaps: the beginning and the end of each recur.Gap, oldest first.
ALTER TABLE schedules ADD COLUMN gaps timestamptz[] NOT NULL DEFAULT '{}';
ALTER TABLE removed_schedules ADD COLUMN gaps timestamptz[] NOT NULL DEFAULT '{}';

-- Earlier releases did not record their pauses. So the next period includes no occurrence that they have already decided.
-- An edit has moved decided_to too, so after an edit, only the last occurrence and the last resume count.
WITH resumed AS (
    SELECT a.note AS name, max(a.at) AS at
      FROM (SELECT action, note, at FROM audit WHERE workflow_id = '00000000-0000-0000-0000-000000000000'
            UNION ALL SELECT action, note, at FROM audit_trail WHERE type = 'change') a
     WHERE a.action = 'resume schedule' GROUP BY a.note
), bounds AS (
    SELECT s.id, greatest((SELECT max(f.fire_at) FROM schedule_fires f WHERE f.schedule = s.id AND f.times > 0), r.at) AS before_edit
      FROM schedules s LEFT JOIN resumed r ON r.name = s.name
)
UPDATE schedules s SET gaps = ARRAY['-infinity', CASE WHEN s.decided_to = s.changed_at THEN least(b.before_edit, s.decided_to) ELSE s.decided_to END]
  FROM bounds b WHERE b.id = s.id;
UPDATE removed_schedules SET gaps = ARRAY['-infinity', decided_to];

-- Whether a run has a job that is ready, running or in backoff. A run that only sleeps or waits has none.
-- The caller may have waited for a lock, so the job can be newer than now(). The extra second allows for an engine's estimate of the time.
CREATE FUNCTION heddle_is_busy(run uuid) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM jobs j WHERE j.workflow_id = run AND j.state + 0 = 1 AND j.route > 0
                      AND (j.run_at <= statement_timestamp() + interval '1 second' OR j.attempt > 0))
$$;

-- For each operation and schedule, the earliest run that waits for its turn, if no other run of that schedule is busy or being repaired.
CREATE OR REPLACE VIEW due_turns AS
SELECT t.operation_id, t.schedule, t.fire_at, t.workflow_id
  FROM (SELECT DISTINCT ON (i.operation_id, i.schedule) i.operation_id, i.schedule, i.fire_at, i.workflow_id
          FROM operation_turns i ORDER BY i.operation_id, i.schedule, i.fire_at, i.workflow_id) t
 WHERE NOT EXISTS (SELECT FROM schedules s CROSS JOIN LATERAL unnest(s.runs) r (id)
                    WHERE s.id = t.schedule AND r.id <> t.workflow_id
                      AND CASE WHEN EXISTS (SELECT FROM schedule_fires f WHERE f.run = r.id AND f.fate = 1 AND f.revived_at IS NOT NULL OFFSET 0)
                               THEN NOT heddle_ended(r.id) ELSE heddle_is_busy(r.id) END OFFSET 0);
