-- Takes ACCESS EXCLUSIVE on left_out.
DROP TABLE left_out;
