-- Takes ACCESS EXCLUSIVE on outbox.
DROP FUNCTION heddle_post(text, text, jsonb), heddle_post(jsonb), heddle_checked_message, heddle_first_delayed, heddle_parent_flow;
DROP TABLE outbox;
