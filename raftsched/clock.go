package raftsched

import (
	"math"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// clock estimates the database's time from this node's monotonic clock. All its numbers are microseconds.
//
// A read returns the time that the database had when the read began there. So when the result arrives, the true
// time is between that reading and the reading plus the duration of the read. The estimate is kept within this
// range, and is at most a round trip late. It is early only by the drift since the last read, or for the
// duration of a read after the database's clock was set back.
type clock struct {
	base      time.Time // this node's time is measured from here
	offset    int64     // the database's time minus the time since base
	known     bool      // there has been a reading
	sampledAt time.Time // when the last one arrived

	// These are for rateTime.
	firstOffset int64 // offset after the first reading
	uncertainty int64 // how much higher the true offset may have been then
	logLead     int64 // added because the times in the log are far ahead; see catchUpWithLog
}

// unknownTime is the time before the first reading. It is so early that nothing is due.
const unknownTime = math.MinInt64 / 4

// sampleFromRead takes the database's time from the results of a read that was sent at asked.
func (c *clock) sampleFromRead(asked time.Time, loaded []dispatch.Loaded) {
	for i := range loaded {
		if loaded[i].Now != 0 {
			c.sample(asked, time.Now(), loaded[i].Now)
			return
		}
	}
}

// sample corrects the estimate by a reading, now, that the database took between asked and received.
func (c *clock) sample(asked, received time.Time, now int64) {
	low := now - received.Sub(c.base).Microseconds()
	high := now - asked.Sub(c.base).Microseconds()
	if c.known {
		c.offset = min(max(c.offset, low), high)
	} else {
		c.offset = low
		c.firstOffset = low
		c.uncertainty = high - low
	}
	c.known = true
	c.sampledAt = received
}

// setBackTo lowers the estimate to a reading that arrived at the given time. If the reading was merely slow to
// arrive, the next read corrects that.
func (c *clock) setBackTo(at time.Time, now int64) {
	c.offset = min(c.offset, now-at.Sub(c.base).Microseconds())
}

// now returns the estimate of the database's time, or unknownTime before the first reading.
func (c *clock) now() int64 {
	if !c.known {
		return unknownTime
	}
	return time.Since(c.base).Microseconds() + c.offset
}

// maxLogLeadMicros is how far the times in the log may be ahead of the database's clock. If they are further
// ahead, that clock must have been set back.
const maxLogLeadMicros = 10_000_000

// rateTime returns the time by which rates are counted. It starts from the first reading and then follows only
// this node's monotonic clock, so it never goes back. The true time is between now and now+uncertainty.
func (c *clock) rateTime() (now, uncertainty int64) {
	return time.Since(c.base).Microseconds() + c.firstOffset + c.logLead, c.uncertainty
}

// catchUpWithLog moves rateTime forward if the last start in the log is far ahead of it. Limited jobs would
// otherwise wait for as long as the database's clock was set back.
func (c *clock) catchUpWithLog(lastStart int64) {
	c.logLead = 0
	if now, _ := c.rateTime(); lastStart-now > maxLogLeadMicros {
		c.logLead = lastStart - now - maxLogLeadMicros
	}
}
