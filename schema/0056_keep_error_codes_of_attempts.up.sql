-- The error codes of attempts. Takes ACCESS EXCLUSIVE on attempts for a moment, and does not read it.

-- error_codes: one code on each line, as in finished_jobs. NULL: the error has none, or an earlier release has stored it.
ALTER TABLE attempts ADD COLUMN error_codes text;

-- Reports whether the codes include errcode.Declined.
CREATE FUNCTION heddle_is_declined(error_codes text) RETURNS bool LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce('heddle.declined' = ANY(string_to_array(error_codes, chr(10))), false)
$$;
