package finish

import (
	"time"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// diskFullKept is how long a full disk is assumed after the last flush that met it. Workers resend their reports more often
// than that. If they have all gone, only the outcomes of new jobs can show that there is space again.
const diskFullKept = 30 * time.Second

// failedFlush is the error of a flush, with its time.
type failedFlush struct {
	err error
	at  time.Time
}

// noteDiskSpace records what the result of a flush says about the database's disk.
func (f *flusher) noteDiskSpace(err error) {
	if err == nil {
		f.diskFull.Store(nil)
	} else if pg.Code(err) == sqlstate.DiskFull {
		f.diskFull.Store(&failedFlush{err, time.Now()})
	}
}

// DiskFull returns the error of a flusher that is waiting for disk space in Postgres, or nil. A small test write cannot
// detect a full disk, because it fits into an existing page.
func (c *Completer) DiskFull() error {
	for _, f := range c.flushers {
		if failed := f.diskFull.Load(); failed != nil && time.Since(failed.at) < diskFullKept {
			return failed.err
		}
	}
	return nil
}
