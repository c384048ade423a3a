-- Which job has added nodes, and which attempt has told its progress. Takes ACCESS EXCLUSIVE on append_keys and
-- job_progress while append_keys is read once.

-- by_node: the job that has added the nodes. Its keys begin with the character 31. 0: the key of a job, as engines of
-- earlier releases look for it. NULL: the nodes came from outside, or such an engine has added them.
-- replaced: the job runs again with other inputs, and adds its nodes anew.
ALTER TABLE append_keys ADD COLUMN by_node int4, ADD COLUMN replaced bool;
CREATE INDEX append_keys_of_job ON append_keys (workflow_id, by_node) WHERE by_node IS NOT NULL;

-- NULL or 0: not known.
ALTER TABLE job_progress ADD COLUMN attempt int4, ADD COLUMN lease int8;
