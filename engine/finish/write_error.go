package finish

import (
	"time"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// writeErrorKept is how long an error counts after the last flush that met it. Workers resend their reports more often
// than that. If they have all gone, only the outcomes of new jobs can show that writes work again.
const writeErrorKept = 30 * time.Second

// failedFlush is a flush that a disk error or a lock has prevented.
type failedFlush struct {
	err error
	at  time.Time
	// commitsBefore is Completer.commits at the start of the flush.
	commitsBefore int64
}

// noteResult records what the result of a flush says about the database's ability to store outcomes.
func (f *flusher) noteResult(err error, commitsBefore int64) {
	if err == nil {
		f.c.commits.Add(1)
		f.writeError.Store(nil)
		return
	}
	switch pg.Code(err) {
	case sqlstate.DiskFull, sqlstate.IOError, pg.CodeLockTimeout:
		f.writeError.Store(&failedFlush{err, time.Now(), commitsBefore})
	}
}

// WriteError returns the error of a flusher that is blocked by a full or failing disk in Postgres, or by a lock, and
// otherwise nil. A small test write detects neither: it fits into a cached page, and locks no partition and no row.
//
// A lock counts only while no other flusher commits. It may be on a single row, because all outcomes of a flusher wait
// behind its transaction, and by default there is only one flusher.
func (c *Completer) WriteError() error {
	for _, f := range c.flushers {
		failed := f.writeError.Load()
		if failed == nil || time.Since(failed.at) >= writeErrorKept {
			continue
		}
		if pg.Code(failed.err) != pg.CodeLockTimeout || c.commits.Load() == failed.commitsBefore {
			return failed.err
		}
	}
	return nil
}
