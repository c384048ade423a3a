ALTER TABLE calls RESET (fillfactor);
