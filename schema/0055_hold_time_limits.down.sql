-- Takes ACCESS EXCLUSIVE on queues.
DROP TRIGGER end_hold ON queues;
DROP FUNCTION heddle_end_hold;
DROP TABLE held_limits;
