-- What the start of a program must not undo, and runs that must begin in time. Takes ACCESS EXCLUSIVE on limits for a
-- moment, and SHARE on schedule_fires while it builds an index.

-- Schedules that their owner no longer lists, as they were. Their fates stay in schedule_fires, under the same id.
CREATE TABLE removed_schedules (
    id         int8 PRIMARY KEY,
    removed_at timestamptz NOT NULL,
    created_at timestamptz NOT NULL,
    changed_at timestamptz NOT NULL,
    paused_at  timestamptz,
    decided_to timestamptz NOT NULL,
    kept_from  timestamptz,
    nodes      int4 NOT NULL,
    name       text COLLATE "C" NOT NULL UNIQUE,
    paused_by  text,
    pause_note text,
    put_digest bytea,
    spec       bytea NOT NULL,
    work       bytea NOT NULL,
    runs       uuid[] NOT NULL
);

-- Runs of schedules that are cancelled unless one of their jobs has begun by start_by. Their time is then missed, for
-- this reason. The leader removes a row when it has looked.
CREATE TABLE timely_runs (
    run      uuid PRIMARY KEY,
    start_by timestamptz NOT NULL,
    reason   text NOT NULL
);
CREATE INDEX timely_runs_due ON timely_runs (start_by);
CREATE INDEX schedule_fires_late ON schedule_fires (run) WHERE fate = 5 AND run IS NOT NULL;

-- What a program had put when somebody overwrote it. Empty: no program had put the rule. NULL: it is what a program put.
ALTER TABLE limits ADD COLUMN overwritten text;
