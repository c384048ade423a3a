-- Takes SHARE UPDATE EXCLUSIVE on calls.
ALTER TABLE calls RESET (fillfactor);
