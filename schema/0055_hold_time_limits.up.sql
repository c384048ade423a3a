-- The time limits that a start with --paused holds. Takes SHARE ROW EXCLUSIVE on queues for a moment.

-- The flows and waits that were open at that start. They do not expire while they have a row here.
-- since: when a leader last stored the time before that start; after a restore, that is about the time of the backup.
-- deadline_at: as in jobs at that start. A deadline that a command has set since then is not moved.
CREATE TABLE held_limits (
    workflow_id uuid NOT NULL,
    since       timestamptz NOT NULL,
    deadline_at timestamptz,
    node        int4 NOT NULL,
    PRIMARY KEY (workflow_id, node)
);

-- A leader releases the limits before it resumes a queue, unless it is of an earlier release. The hold must end then
-- too, or a later leader would apply it to flows that have long been running.
CREATE FUNCTION heddle_end_hold() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format('DELETE FROM %I.held_limits', TG_TABLE_SCHEMA);
    RETURN NULL;
END $$;
CREATE TRIGGER end_hold AFTER UPDATE OF paused_at ON queues FOR EACH ROW
    WHEN (OLD.paused_at IS NOT NULL AND NEW.paused_at IS NULL) EXECUTE FUNCTION heddle_end_hold();
