-- Takes no lock on any table.
DROP FUNCTION heddle_in_name_index, heddle_costly_false;
