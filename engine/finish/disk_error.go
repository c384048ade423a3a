package finish

import (
	"time"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// diskErrorKept is how long a disk error counts after the last flush that met it. Workers resend their reports more often
// than that. If they have all gone, only the outcomes of new jobs can show that the disk works again.
const diskErrorKept = 30 * time.Second

// failedFlush is the error of a flush, with its time.
type failedFlush struct {
	err error
	at  time.Time
}

// noteDiskError records what the result of a flush says about the database's disk.
func (f *flusher) noteDiskError(err error) {
	if err == nil {
		f.diskError.Store(nil)
	} else if code := pg.Code(err); code == sqlstate.DiskFull || code == sqlstate.IOError {
		f.diskError.Store(&failedFlush{err, time.Now()})
	}
}

// DatabaseDiskError returns the error of a flusher that is blocked by a full or failing disk in Postgres, or nil. A small
// test write cannot detect that, because it fits into a cached page. Other errors may concern only one transaction.
func (c *Completer) DatabaseDiskError() error {
	for _, f := range c.flushers {
		if failed := f.diskError.Load(); failed != nil && time.Since(failed.at) < diskErrorKept {
			return failed.err
		}
	}
	return nil
}
