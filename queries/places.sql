-- What keeps other runs from starting beside a run: whether it holds a unique key, and the settings of its schedule.
-- name: PlacesOfRun :one
SELECT EXISTS (SELECT FROM unique_keys k WHERE k.workflow_id = @id::uuid)::bool AS keyed,
       (SELECT s.spec FROM schedule_fires f JOIN schedules s ON s.id = f.schedule WHERE f.run = @id::uuid AND f.fate = FateStarted() LIMIT 1)::bytea AS schedule;
