-- Takes ACCESS EXCLUSIVE on operations. It refuses while an operation is unfinished, because the earlier release would
-- ignore which jobs a retry must omit, and would never end a trial.
LOCK TABLE operations IN ACCESS EXCLUSIVE MODE;
DO $$ BEGIN
    IF EXISTS (SELECT FROM operations WHERE finished_at IS NULL) THEN
        RAISE EXCEPTION 'operations have not finished, and the earlier release may misinterpret them'
            USING HINT = 'Let them finish, or stop them on the admin page, while the engines are running.';
    END IF;
END $$;
ALTER TABLE operations DROP COLUMN skipped;
