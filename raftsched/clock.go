package raftsched

import (
	"math"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// clock tells the database's time from this node's monotonic one. Every read
// brings the database's clock at its start, so the truth at its end lies between
// that and that plus the read's duration. The estimate is kept inside: it is
// late by a round trip at most, and never early but for the drift since the
// last read, or for a read's duration after the database's clock was set back.
type clock struct {
	base        time.Time
	offset      int64 // microseconds: database clock - time since base
	known       bool
	sampledAt   time.Time
	firstOffset int64 // offset as the first read had it
	uncertainty int64 // how much later it may have been than that
	logLead     int64 // by which the log was ahead of it
}

// unknownTime stands before all times: nothing is due.
const unknownTime = math.MinInt64 / 4

// sampleFromRead from the answers of one read that was asked at asked.
func (c *clock) sampleFromRead(asked time.Time, loaded []dispatch.Loaded) {
	for i := range loaded {
		if loaded[i].Now != 0 {
			c.sample(asked, time.Now(), loaded[i].Now)
			return
		}
	}
}

func (c *clock) sample(asked, received time.Time, now int64) {
	low := now - received.Sub(c.base).Microseconds()
	high := now - asked.Sub(c.base).Microseconds()
	if c.known {
		c.offset = min(max(c.offset, low), high)
	} else {
		c.offset = low
		c.firstOffset, c.uncertainty = low, high-low
	}
	c.known, c.sampledAt = true, received
}

// setBackTo sets the estimate back to a reading. If that was only slow, the next read corrects it.
func (c *clock) setBackTo(at time.Time, now int64) {
	c.offset = min(c.offset, now-at.Sub(c.base).Microseconds())
}

// now in microseconds of the database's clock; unknown before the first read.
func (c *clock) now() int64 {
	if !c.known {
		return unknownTime
	}
	return time.Since(c.base).Microseconds() + c.offset
}

// maxLogLeadMicros is how far the log may be ahead of the database's clock, in microseconds. If it
// is further ahead, that clock was set back, and the time of rates goes on from the log.
const maxLogLeadMicros = 10_000_000

// rateTime is the time that rates go by. It is the database's, as the first read had it, and
// from there this node's, which is never set: now is the earliest it can be, and doubt later
// at most.
func (c *clock) rateTime() (now, uncertainty int64) {
	return time.Since(c.base).Microseconds() + c.firstOffset + c.logLead, c.uncertainty
}

// catchUpWithLog the log, whose last start was at an instant.
func (c *clock) catchUpWithLog(lastStart int64) {
	c.logLead = 0
	if now, _ := c.rateTime(); lastStart-now > maxLogLeadMicros {
		c.logLead = lastStart - now - maxLogLeadMicros
	}
}
