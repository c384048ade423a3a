package pg

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/server"
)

const (
	standbyEvent   = "SyncRep"
	standbyTrouble = "postgres makes commits wait for a synchronous standby; start the standby, or correct synchronous_standby_names"
)

// Waits says what the engines' connections have been waiting for inside Postgres. It returns "" if none has waited long,
// or if Postgres does not say. It uses the pool for reads, because the others may be full of waiting commits.
func (s *Server) Waits(ctx context.Context) string {
	waits, err := server.New(s.Read).LongestWait(ctx)
	switch {
	case err != nil || len(waits) == 0:
		return ""
	case waits[0].Event == standbyEvent:
		return standbyTrouble
	case waits[0].Type == "Lock":
		return "a statement is waiting for a lock in postgres; pg_blocking_pids shows which session holds it"
	}
	return fmt.Sprintf("a statement is waiting in postgres (wait event %s/%s)", waits[0].Type, waits[0].Event)
}

// StandbyWaits is Waits for an engine that seems healthy. It reports only a wait for a synchronous standby, since long waits
// for locks also occur in normal work. It uses the same pool as Ping, so slow searches do not delay it.
func (s *Server) StandbyWaits(ctx context.Context) string {
	if lacks, err := s.sql.LacksStandby(ctx); err == nil && lacks { // an idle cluster has no waiting commit
		return standbyTrouble
	}
	waits, err := s.sql.LongestWait(ctx)
	if err != nil || len(waits) == 0 || waits[0].Event != standbyEvent {
		return ""
	}
	return standbyTrouble
}
