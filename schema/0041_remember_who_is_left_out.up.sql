-- The keys of jobs that a workflow leaves out when they are added to it. Takes no lock on anything that exists before it.
CREATE TABLE left_out (
    workflow_id uuid NOT NULL,
    key         text COLLATE "C" NOT NULL,
    PRIMARY KEY (workflow_id, key)
);
