-- name: EnsurePartitions :one
SELECT heddle_ensure_partitions(@first::date, @last::date);

-- name: CompletePartitions :exec
-- Creates the partitions that a day lacks, unless retention has removed the day.
SELECT heddle_ensure_partitions(@day::date, @day::date) WHERE to_regclass('finished_jobs_' || to_char(@day::date, 'YYYYMMDD')) IS NOT NULL;
