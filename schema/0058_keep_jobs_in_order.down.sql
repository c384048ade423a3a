-- Takes ACCESS EXCLUSIVE on jobs, finished_jobs and batches. It refuses while work relies on what it removes.
LOCK TABLE jobs, finished_jobs, batches IN ACCESS EXCLUSIVE MODE;
DO $$ BEGIN
    -- 7 stands for FlagAwaitsUpstream, FlagObsolete and FlagRetryOwed.
    IF EXISTS (SELECT FROM jobs WHERE order_flags & 7 <> 0) OR EXISTS (SELECT FROM batches WHERE order_flags & 7 <> 0 AND state <> 2) THEN
        RAISE EXCEPTION 'jobs are waiting for upstream work or for a retry, or are being skipped, which the earlier release cannot continue'
            USING HINT = 'Let their workflows finish, or cancel them, while the engines are running.';
    END IF;
END $$;
DROP TABLE waiters;
ALTER TABLE jobs DROP COLUMN order_flags;
ALTER TABLE finished_jobs DROP COLUMN order_flags;
ALTER TABLE batches DROP COLUMN order_flags;
