-- Programs notify the leader themselves again, once an earlier engine has started. Takes ACCESS EXCLUSIVE on submissions.
DROP TRIGGER heddle_wake_leader ON submissions;
DROP FUNCTION heddle_wake_leader();
