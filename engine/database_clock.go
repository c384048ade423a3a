package engine

import (
	"sync/atomic"
	"time"
)

// dbClock estimates the database's time: it adds an offset to this process's monotonic clock. The scheduler's
// reads keep the offset up to date. Before the first reading, it gives this machine's time. It is safe for
// concurrent use.
type dbClock struct {
	base   time.Time    // has a monotonic reading, so setting the wall clock does not affect it
	offset atomic.Int64 // the database's time at base, in microseconds since the Unix epoch
}

func newDBClock() *dbClock {
	c := &dbClock{base: time.Now()}
	c.offset.Store(c.base.UnixMicro())
	return c
}

// observe sets the clock to a reading that has just arrived from the database. The time that the reading spent on
// the way is not added, so the estimate may be late but is not early.
func (c *dbClock) observe(micros int64) {
	if micros > 0 {
		c.offset.Store(micros - time.Since(c.base).Microseconds())
	}
}

// now returns the database's time in microseconds since the Unix epoch.
func (c *dbClock) now() int64 { return c.offset.Load() + time.Since(c.base).Microseconds() }
