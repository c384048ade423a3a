-- Takes ACCESS EXCLUSIVE on last_results, read_tokens and messages for a moment.
DROP FUNCTION heddle_runs_with_last_results, heddle_last_success;
DROP TABLE last_results;
ALTER TABLE read_tokens DROP COLUMN published_path;
ALTER TABLE messages DROP COLUMN headers;
