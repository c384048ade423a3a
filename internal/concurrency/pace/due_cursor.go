package pace

import "time"

const (
	// dueMargin is how long after its due time a row is usually committed at the latest.
	dueMargin = 5 * time.Second
	// After a whole read, the next one waits wholeReadFactor times as long as that has taken, but at most maxWholeReadPause.
	wholeReadFactor   = 20
	maxWholeReadPause = 10 * time.Second
)

// DueCursor bounds the reads of an index of due times. While a transaction elsewhere has an old snapshot, Postgres keeps
// the entries of all rows that were once due, and a read from the start walks over them. So such whole reads get only a
// small share of the time. The reads between them look back only a few seconds, or to the backlog that the last read has left.
//
// The zero value begins with a whole read. It is not safe for concurrent use.
type DueCursor struct {
	from, nextWholeRead time.Time
}

// Read calls read with how many microseconds to look back, or with nil for a whole read. If more rows are due than
// read has taken, it returns for how long the oldest has been due, and otherwise 0.
//
// Unless wholeReadIn is 0, the read may have missed a row that has been due for long. A read after that pause finds it.
func (c *DueCursor) Read(read func(lookBackUs *int64) (backlogAge time.Duration, err error)) (wholeReadIn time.Duration, err error) {
	began := time.Now()
	wholeReadIn = max(c.nextWholeRead.Sub(began), 0)
	var lookBackUs *int64
	if wholeReadIn > 0 {
		lookBackUs = new(began.Sub(c.from).Microseconds())
	}
	backlogAge, err := read(lookBackUs)
	if err != nil {
		return 0, err
	}
	c.from = began.Add(-max(backlogAge, 0)).Add(-dueMargin)
	if wholeReadIn == 0 {
		c.nextWholeRead = time.Now().Add(min(wholeReadFactor*time.Since(began), maxWholeReadPause))
	}
	return wholeReadIn, nil
}
