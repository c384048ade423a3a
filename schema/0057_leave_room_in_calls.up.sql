-- Leaves room on the new pages of calls. Takes SHARE UPDATE EXCLUSIVE on calls, and does not read it.

-- A step or a wait is inserted when it begins, and updated with its answer. With room on its page, that update needs no
-- new index entries. Rows that are inserted together are mostly updated together, so they need half of the page.
ALTER TABLE calls SET (fillfactor = 50);
