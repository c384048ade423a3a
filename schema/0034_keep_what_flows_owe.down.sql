-- Forgets what flows owe, and the marks of their ends. Takes ACCESS EXCLUSIVE on jobs, calls, flows and messages for a moment.
ALTER TABLE jobs DROP COLUMN stuck_at, DROP COLUMN call_bytes;
ALTER TABLE calls DROP COLUMN name, DROP COLUMN notes;
ALTER TABLE flows
    DROP COLUMN undos, DROP COLUMN undo_positions, DROP COLUMN undos_at_failure, DROP COLUMN undos_seen, DROP COLUMN waived,
    DROP COLUMN began_with_undo, DROP COLUMN mark, DROP COLUMN mark_reason, DROP COLUMN mark_open,
    DROP COLUMN earlier_mark, DROP COLUMN earlier_reason;
ALTER TABLE messages DROP COLUMN reply_calls;
