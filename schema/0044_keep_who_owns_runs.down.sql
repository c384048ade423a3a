-- Takes ACCESS EXCLUSIVE on run_owners.
DROP TABLE run_owners;
