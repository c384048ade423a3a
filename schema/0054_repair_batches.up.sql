-- Retries and reruns of large batches, repairs of the batches of flows, and retries of scheduled runs in turn.
-- Takes ACCESS EXCLUSIVE on calls and cascades for a moment, and reads neither.

-- A row now also stands for a pending reset, whose cursor is in the details of its batch. Its kind is then 0, unless a cascade is pending too.
-- A pending retry omits the jobs that have failed after retried_at, and those in excepted.
ALTER TABLE cascades ADD COLUMN retried_at timestamptz, ADD COLUMN excepted int4[];

-- What the flow reads for a batch that has been repaired since, as an encoded heddle.v1.Call. NULL: it reads the batch.
ALTER TABLE calls ADD COLUMN answer bytea;

-- The jobs that an operation will retry when no other run of their schedule is open.
CREATE TABLE operation_turns (
    operation_id uuid NOT NULL REFERENCES operations ON DELETE CASCADE,
    schedule     int8 NOT NULL,
    fire_at      timestamptz NOT NULL,
    workflow_id  uuid NOT NULL,
    node         int4 NOT NULL,
    PRIMARY KEY (operation_id, schedule, fire_at, workflow_id, node)
);

-- For each operation and schedule, the earliest run that waits for its turn, if no other run of that schedule is open.
CREATE VIEW due_turns AS
SELECT t.operation_id, t.schedule, t.fire_at, t.workflow_id
  FROM (SELECT DISTINCT ON (i.operation_id, i.schedule) i.operation_id, i.schedule, i.fire_at, i.workflow_id
          FROM operation_turns i ORDER BY i.operation_id, i.schedule, i.fire_at, i.workflow_id) t
 WHERE NOT EXISTS (SELECT FROM schedules s CROSS JOIN LATERAL unnest(s.runs) r (id)
                    WHERE s.id = t.schedule AND r.id <> t.workflow_id AND NOT heddle_ended(r.id) OFFSET 0);
