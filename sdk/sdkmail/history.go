package sdkmail

import (
	"cmp"
	"sync"
	"time"
)

const (
	// streakLength is how many rejections in a row show that a reply is not about a single email.
	streakLength = 3
	// limitKeptFor is how long a reply counts against no email after it has behaved like a sending limit.
	limitKeptFor = time.Hour
	// recordsKept bounds the replies and the postponed emails that a mailer remembers.
	recordsKept = 10_000
)

// streak is the set of those who were rejected since the last accepted email.
type streak map[string]bool

// add reports whether the streak has reached streakLength.
func (s streak) add(who string) bool {
	if len(s) < streakLength {
		s[who] = true
	}
	return len(s) == streakLength
}

// rejection is a reply for which an email may be postponed.
type rejection struct {
	reply string // as setback.essence returns it
	at    time.Time
	times int       // how often in a row the email has got this reply
	first time.Time // of those times
}

// history remembers enough of the server's replies to tell whether it has singled out an email. It is safe for
// concurrent use.
type history struct {
	mu         sync.Mutex
	postponed  map[string]rejection // by job
	streaks    map[string]streak    // of jobs, by reply
	limitUntil map[string]time.Time // by reply
	liftedAt   map[string]time.Time // by reply

	sendingSince time.Time // when the first accepted email began
	// These describe the latest accepted email.
	acceptedBegan, acceptedAt time.Time
	acceptedRecipient         string
}

func newHistory() *history {
	return &history{
		postponed: map[string]rejection{}, streaks: map[string]streak{},
		limitUntil: map[string]time.Time{}, liftedAt: map[string]time.Time{},
	}
}

// accepted records an accepted email. A reply that had postponed it, or had held it, was a limit.
func (h *history) accepted(job, recipient, heldBy string, began time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acceptedAt, h.acceptedRecipient = time.Now(), recipient
	h.sendingSince = cmp.Or(h.sendingSince, began)
	if began.After(h.acceptedBegan) {
		h.acceptedBegan = began
	}
	clear(h.streaks)
	if reply := cmp.Or(h.postponed[job].reply, heldBy); reply != "" {
		keep(h.limitUntil, reply, time.Now().Add(limitKeptFor))
		keep(h.liftedAt, reply, time.Now())
	}
	delete(h.postponed, job)
}

// rejected records a postponed email, and reports whether several in a row have got its reply. Such a reply is treated
// as a limit, and so is one that has tripped a breaker.
func (h *history) rejected(job string, r rejection, tripped bool) (inARow bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	keep(h.postponed, job, r)
	if h.streaks[r.reply] == nil {
		keep(h.streaks, r.reply, streak{})
	}
	inARow = !h.acceptedAt.After(r.at) && h.streaks[r.reply].add(job)
	if inARow || tripped {
		keep(h.limitUntil, r.reply, time.Now().Add(limitKeptFor))
	}
	return inARow
}

// previous returns the rejection for which a job was last postponed, or the zero value.
func (h *history) previous(job string) rejection {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.postponed[job]
}

// singledOut reports whether the server has accepted another email since a rejection that no limit explains.
func (h *history) singledOut(r rejection) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return r.at.After(h.limitUntil[r.reply]) && !h.acceptedBegan.Before(r.at)
}

// wasSendingAt reports whether the server had accepted an email from this mailer by that time.
func (h *history) wasSendingAt(at time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.sendingSince.IsZero() && h.sendingSince.Before(at)
}

func (h *history) isLimit(reply string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Now().Before(h.limitUntil[reply])
}

// liftedWithin reports whether the server has recently lifted a reply. Emails may wait behind such a quota for days.
func (h *history) liftedWithin(reply string, d time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.liftedAt[reply]) < d
}

// forget is called when a reply has counted against a job, so that a later success does not turn it into a limit.
func (h *history) forget(job string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.postponed, job)
}

// lastAccepted returns zero values if the server has accepted no email from this mailer.
func (h *history) lastAccepted() (recipient string, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.acceptedRecipient, h.acceptedAt
}

// keep stores a record. If there are too many, it forgets any other.
func keep[R any](records map[string]R, key string, record R) {
	for other := range records {
		if len(records) < recordsKept {
			break
		}
		delete(records, other)
	}
	records[key] = record
}
