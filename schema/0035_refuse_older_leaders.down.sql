-- Lets engines of any level lead. Takes ACCESS EXCLUSIVE on fence and seat for a moment.
DROP TRIGGER guard_fence ON fence;
DROP TRIGGER guard_seat ON seat;
DROP FUNCTION heddle_guard_fence, heddle_guard_seat;
UPDATE seat SET features = features - 'abilities';
