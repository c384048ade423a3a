-- The names of the restricted callers that own a run: submitters, and tokens with a scope. Other runs have no row.
-- Takes no lock on anything that exists before it.
CREATE TABLE run_owners (
    workflow_id uuid NOT NULL,
    owner       text COLLATE "C" NOT NULL,
    PRIMARY KEY (workflow_id, owner)
);
