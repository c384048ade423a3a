package reach

import (
	"log/slog"
	"time"
)

// MaxProtection limits how long sessions are kept because the leader may be unreachable. Nodes may be permanently unable
// to call a leader that all workers can call, and the jobs of a dead worker must still run again.
const MaxProtection = 3 * time.Minute

// Outage tracks a period in which some node cannot call the leader, and no majority is known to succeed. The zero value
// is ready for use by one goroutine.
type Outage struct {
	startedAt time.Time
	isTooLong bool
}

// Observe records the leader's latest survey, and reports whether it is a reason to protect sessions. It logs each change.
func (o *Outage) Observe(s Survey, leader string, log *slog.Logger) bool {
	var missedBy []string
	for node, results := range s {
		if results.Missed(leader) {
			missedBy = append(missedBy, node)
		}
	}
	switch {
	case len(missedBy) == 0 || s.Reachable(leader):
		if !o.startedAt.IsZero() {
			log.Info("this leader no longer appears unreachable")
		}
		*o = Outage{}
		return false
	case o.startedAt.IsZero():
		o.startedAt = time.Now()
		log.Warn("other engines cannot call this leader; silent workers keep their sessions for now", "nodes", missedBy, "limit", MaxProtection)
	case !o.isTooLong && time.Since(o.startedAt) >= MaxProtection:
		o.isTooLong = true
		log.Warn("other engines still cannot call this leader; sessions of silent workers expire again", "nodes", missedBy)
	}
	return !o.isTooLong
}
