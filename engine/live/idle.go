package live

import (
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const (
	// An engine counts as idle if for idleAfter no job has run, no total has changed and no operator has given a command.
	// It is longer than the intervals of the overview's lists, so each of them is read once more after the last change.
	idleAfter = 6 * time.Second
	// A stream then reads the totals and the overview's lists only at these intervals.
	idleTotalsInterval   = 2 * time.Second
	idleOverviewInterval = 20 * time.Second
)

// NoteCommand implements api.Live.
func (p *Pages) NoteCommand() { p.commands.Add(1) }

// idleTracker decides when a stream may repeat its previous data instead of reading. Its zero value always reads.
type idleTracker struct {
	totals   *heddlev1.Totals
	overview *heddlev1.Overview
	commands uint64

	activeAt, previous, now time.Time
}

// begin starts the next read of the stream.
func (t *idleTracker) begin(commands uint64) {
	t.previous, t.now = t.now, time.Now()
	if commands != t.commands {
		t.commands, t.activeAt = commands, t.now
	}
}

// isDue reports whether data with this idle interval has to be read. The intervals are aligned to the clock, so that all
// streams share one read.
func (t *idleTracker) isDue(interval time.Duration) bool {
	return t.now.Sub(t.activeAt) < idleAfter || !t.now.Truncate(interval).Equal(t.previous.Truncate(interval))
}

func (t *idleTracker) setTotals(totals *heddlev1.Totals) {
	if totals.GetRunning().GetN() > 0 || !proto.Equal(totals, t.totals) {
		t.activeAt = t.now
	}
	t.totals = totals
}
