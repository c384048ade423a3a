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

-- Whether a job of the batch holder has been replaced, but has its old name until the pending reset of that batch reaches it.
CREATE FUNCTION heddle_awaits_renaming(run uuid, holder int4, job int4, job_name text) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN job_name NOT LIKE '%~' || job
       AND EXISTS (SELECT FROM cascades c WHERE c.workflow_id = run AND c.node = holder)
       AND EXISTS (SELECT FROM append_keys a
                    WHERE a.workflow_id = run AND a.replaced AND a.first_node > holder AND job >= a.first_node AND job < a.first_node + a.nodes);
END $$;

CREATE OR REPLACE FUNCTION heddle_node_at(run uuid, path text) RETURNS int4 LANGUAGE plpgsql STABLE AS $$
DECLARE
    holders int4[] := CASE WHEN EXISTS (SELECT FROM workflows w WHERE w.id = run AND w.flags & 4096 <> 0) THEN ARRAY[0, 1] ELSE ARRAY[0] END;
    holder  int4;
    part    text COLLATE "default";
    member  int4;
BEGIN
    FOREACH part IN ARRAY string_to_array(path, '/') LOOP
        FOREACH holder IN ARRAY holders LOOP
            member := coalesce((SELECT j.node FROM jobs j WHERE j.workflow_id = run AND j.batch = holder AND j.name = part
                                   AND NOT heddle_awaits_renaming(run, holder, j.node, j.name) LIMIT 1),
                               (SELECT f.node FROM finished_jobs f WHERE f.workflow_id = run AND f.batch = holder AND f.name = part
                                   AND NOT heddle_awaits_renaming(run, holder, f.node, f.name) LIMIT 1),
                               (SELECT b.node FROM batches b WHERE b.workflow_id = run AND b.parent = holder AND b.name = part LIMIT 1));
            EXIT WHEN member IS NOT NULL;
        END LOOP;
        EXIT WHEN member IS NULL;
        holders := ARRAY[member];
    END LOOP;
    RETURN member;
END $$;
