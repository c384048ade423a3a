package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/pg"
)

// vacuumJobsSQL cannot run in a pipeline or a transaction.
const vacuumJobsSQL = "VACUUM (INDEX_CLEANUP ON, TRUNCATE OFF) jobs"

// VacuumJobs removes the dead rows that finished jobs leave in the table jobs. The leader calls it every few hundred
// thousand jobs. At that rate autovacuum, which checks only once a minute, would come too late.
func (s *Store) VacuumJobs(ctx context.Context) error {
	if err := s.execUtility(ctx, vacuumJobsSQL); err != nil {
		return fmt.Errorf("vacuum jobs: %w", err)
	}
	return nil
}

// execUtility runs a statement that must not be part of a transaction or pipeline.
func (s *Store) execUtility(ctx context.Context, sql string) error {
	conn, err := s.mainPool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	server := conn.Conn().PgConn()
	pg.TakeWarning(server)
	_, err = server.Exec(ctx, sql).ReadAll()
	if message, warned := pg.TakeWarning(server); warned { // Postgres only warns if it skips a VACUUM
		s.log.WarnContext(ctx, "postgres warns", "statement", sql, "warning", message)
	}
	return err
}
