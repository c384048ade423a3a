-- Adds a planner hint for lookups by name.
-- Takes no lock on any table.
CREATE FUNCTION heddle_costly_false(name text) RETURNS bool LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE COST 100000 AS $$
BEGIN
    RETURN false;
END $$;

-- This means "name IS NOT NULL". The indexes on names have that predicate, so the planner drops the condition from a scan
-- of them, and charges its cost to every other scan. Without it, the primary key looks cheaper if most runs are small,
-- and each lookup then reads a whole run.
CREATE FUNCTION heddle_in_name_index(name text) RETURNS bool LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT name IS NOT NULL OR heddle_costly_false(name)
$$;
