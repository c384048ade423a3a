-- The error codes of attempts. Takes ACCESS EXCLUSIVE on attempts for a moment, and does not read it.

-- error_codes: one code on each line, as in finished_jobs. From now on, an error without codes has the empty
-- string in both tables, so NULL marks a row of an earlier release.
ALTER TABLE attempts ADD COLUMN error_codes text;

-- Reports whether an error has a code of package errcode. For a row of an earlier release, it looks for the phrase that stood for the code.
CREATE FUNCTION heddle_has_code(error_codes text, error text, code text) RETURNS bool LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(code = ANY(string_to_array(error_codes, chr(10))),
                    error LIKE CASE code WHEN 'heddle.held' THEN '%mails are held back until %'
                                         WHEN 'heddle.codec' THEN '%codec: %'
                                         WHEN 'heddle.lost' THEN 'the worker %was lost'
                                         WHEN 'heddle.timeout' THEN '%attempt timed out%' END,
                    false)
$$;
