-- Takes ACCESS EXCLUSIVE on calls and cascades. It refuses while work relies on what it removes.
LOCK TABLE calls, cascades, operation_turns IN ACCESS EXCLUSIVE MODE;
DO $$ BEGIN
    IF EXISTS (SELECT FROM cascades)
       OR EXISTS (SELECT FROM operation_turns t JOIN operations o ON o.id = t.operation_id WHERE o.finished_at IS NULL)
       OR EXISTS (SELECT FROM calls c JOIN workflows w ON w.id = c.workflow_id WHERE c.answer IS NOT NULL AND w.state <> 2) THEN
        RAISE EXCEPTION 'large batches are being updated, or runs are being repaired, which the earlier release cannot continue'
            USING HINT = 'Cancel them or let them end first.';
    END IF;
END $$;
DROP VIEW due_turns;
DROP TABLE operation_turns;
ALTER TABLE calls DROP COLUMN answer;
ALTER TABLE cascades DROP COLUMN retried_at, DROP COLUMN excepted;
CREATE OR REPLACE FUNCTION heddle_node_at(run uuid, path text) RETURNS int4 LANGUAGE plpgsql STABLE AS $$
DECLARE
    holders int4[] := CASE WHEN EXISTS (SELECT FROM workflows w WHERE w.id = run AND w.flags & 4096 <> 0) THEN ARRAY[0, 1] ELSE ARRAY[0] END;
    holder  int4;
    part    text COLLATE "default";
    member  int4;
BEGIN
    FOREACH part IN ARRAY string_to_array(path, '/') LOOP
        FOREACH holder IN ARRAY holders LOOP
            member := coalesce((SELECT j.node FROM jobs j WHERE j.workflow_id = run AND j.batch = holder AND j.name = part LIMIT 1),
                               (SELECT f.node FROM finished_jobs f WHERE f.workflow_id = run AND f.batch = holder AND f.name = part LIMIT 1),
                               (SELECT b.node FROM batches b WHERE b.workflow_id = run AND b.parent = holder AND b.name = part LIMIT 1));
            EXIT WHEN member IS NOT NULL;
        END LOOP;
        EXIT WHEN member IS NULL;
        holders := ARRAY[member];
    END LOOP;
    RETURN member;
END $$;
DROP FUNCTION heddle_awaits_renaming;
