-- Gives unread messages back to the runs that have them. Takes ACCESS EXCLUSIVE on flows and messages meanwhile.
DROP TRIGGER count_posted ON messages;
DROP TRIGGER count_changed ON messages;
DROP TRIGGER count_deleted ON messages;
UPDATE messages m SET workflow_id = f.workflow_id FROM flows f WHERE f.mailbox = m.workflow_id;
DROP FUNCTION heddle_count_mail, heddle_mailbox, heddle_mailbox_run;
DROP TABLE mailboxes;
ALTER TABLE flows DROP COLUMN mailbox;
ALTER TABLE messages
    DROP COLUMN start_route, DROP COLUMN start_priority, DROP COLUMN start_attempts, DROP COLUMN start_at,
    DROP COLUMN start_key, DROP COLUMN start_opts, DROP COLUMN follows_key;
