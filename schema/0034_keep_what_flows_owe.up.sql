-- What flows owe, and what became of their work. Takes ACCESS EXCLUSIVE on jobs, calls, flows and messages while
-- each of them is read once.

-- Only flows use these. stuck_at: since when its rounds fail through its code; NULL: they do not.
-- call_bytes: the size of the bodies of its calls.
ALTER TABLE jobs ADD COLUMN stuck_at timestamptz, ADD COLUMN call_bytes int4;

-- name: that in the body; NULL in the call that begins the undoing, and in calls that an earlier release has stored.
-- notes: a heddle.v1.CallNotes; NULL: the worker that made the call takes no notes.
ALTER TABLE calls ADD COLUMN name text COLLATE "C", ADD COLUMN notes bytea;

-- undos, undo_positions: a heddle.v1.Undos.
-- undos_at_failure: how many undo functions the last round that failed had registered; NULL: its worker did not say.
-- undos_seen: the most that any such round had registered.
-- began_with_undo: before Again, or before it forgot calls, the flow registered an undo function ahead of its first call.
-- waived: the flow may end without the undo functions that its code no longer registers.
-- mark: a heddle.v1.Mark, set when the flow ends without success; mark_reason says why, to people.
-- mark_open: the mark is a problem, and nobody has dismissed it.
-- earlier_mark, earlier_reason: a mark that was open when a retry made the flow forget calls, until somebody dismisses it.
-- It is also the flow's mark, unless a later end has left another problem.
ALTER TABLE flows
    ADD COLUMN undos int4 NOT NULL DEFAULT 0, ADD COLUMN undo_positions int4[],
    ADD COLUMN undos_at_failure int4, ADD COLUMN undos_seen int4 NOT NULL DEFAULT 0, ADD COLUMN waived bool NOT NULL DEFAULT false,
    ADD COLUMN began_with_undo bool NOT NULL DEFAULT false,
    ADD COLUMN mark int2 NOT NULL DEFAULT 0, ADD COLUMN mark_reason text NOT NULL DEFAULT '', ADD COLUMN mark_open bool NOT NULL DEFAULT false,
    ADD COLUMN earlier_mark int2 NOT NULL DEFAULT 0, ADD COLUMN earlier_reason text NOT NULL DEFAULT '';

-- reply_calls: how many calls the flow had when it replied; NULL: not known; -1: the flow was retried from one of
-- those calls, so the reply no longer binds it.
ALTER TABLE messages ADD COLUMN reply_calls int4;

CREATE INDEX jobs_stuck ON jobs (workflow_id, node) WHERE stuck_at IS NOT NULL;
CREATE UNIQUE INDEX calls_by_name ON calls (workflow_id, node, name) WHERE name IS NOT NULL;
CREATE INDEX flows_by_mark ON flows (mark, workflow_id, node) WHERE mark <> 0;
CREATE INDEX flows_open_marks ON flows (workflow_id, node) WHERE mark_open;
CREATE INDEX messages_verdicts ON messages (workflow_id, node, taken_by) WHERE taken_by >= 0 AND (rejected OR reply_calls < 0);
