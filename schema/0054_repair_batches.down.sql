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
