package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/pg"
)

// vacuumJobsSQL is a utility statement: no pipeline, no transaction.
const vacuumJobsSQL = "VACUUM (INDEX_CLEANUP ON, TRUNCATE OFF) jobs"

// VacuumJobs takes the dead rows of finished jobs out of the hot table. The
// leader calls it every few hundred thousand jobs: at that rate autovacuum,
// which looks once a minute, comes too late.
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
	if message, warned := pg.TakeWarning(server); warned { // it may have been skipped
		s.log.WarnContext(ctx, "postgres warns", "statement", sql, "warning", message)
	}
	return err
}
