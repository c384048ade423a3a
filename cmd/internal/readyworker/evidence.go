package readyworker

import (
	"sync"
	"time"
)

const (
	// witnessesNeeded is how many mails in a row have to get the same reply to prove that it is about the account.
	witnessesNeeded = 3
	// replyKeptFor is how long a reply counts as evidence after it was last given.
	replyKeptFor = time.Hour
	// recordsKept bounds the replies and the refused mails that a worker remembers.
	recordsKept = 10_000
	// A mail that returns later than lateReturn after its refusal may have waited for the hold of another worker.
	// It is not charged for that refusal, up to lateReturnsExcused times.
	lateReturn         = 20 * time.Second
	lateReturnsExcused = 2
)

// evidence tells from the fate of other mails whether a reply is about one mail or about the account. An accepted
// mail speaks for the account, and the same reply to several mails in a row against it. It is safe for concurrent use.
type evidence struct {
	mu      sync.Mutex
	replies map[string]*replyRecord
	refused map[string]*refusalRecord // by job

	// Of the accepted mails: when the newest one began, when the last one was answered, and its addresses.
	acceptedBegan, acceptedAt time.Time
	acceptedPair              addressPair
}

// addressPair is the sender and one recipient of an envelope.
type addressPair struct{ sender, recipient string }

// replyRecord is what is known of one reply.
type replyRecord struct {
	given     time.Time       // last
	witnesses map[string]bool // who got it since the last accepted mail; at most witnessesNeeded
	// general says that the reply has proved to be about the account, or that a mail which got it was accepted later.
	general bool
}

// refusalRecord is the last refusal of a job that was put off for it.
type refusalRecord struct {
	reply string
	at    time.Time
	times int // in a row
}

// refusal is a reply that may be about the mail or about the account.
type refusal struct {
	job, recipient string
	reply          string // as setback.essence returns it
	temporary      bool
	// accountSuspected says that the codes or the words of the reply point to the account.
	accountSuspected bool
	// refusedElsewhere is when another worker got the same reply for this job; zero if none did.
	refusedElsewhere time.Time
}

// ruling is what follows from a refusal.
type ruling struct {
	// charged says that the reply is about this mail. Otherwise the mail waits, and its attempt does not count.
	charged bool
	times   int // how often in a row the mail has got the reply
	// slowDown asks for a lower pace, and holdAll for a hold. Only a mail's first refusal does either. Otherwise a few
	// bad mails would stop the others whenever they return.
	slowDown, holdAll bool
}

func newEvidence() *evidence {
	return &evidence{replies: map[string]*replyRecord{}, refused: map[string]*refusalRecord{}}
}

// accepted notes a mail that the server has taken.
func (e *evidence) accepted(job string, began time.Time, r addressPair) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.acceptedAt, e.acceptedPair = time.Now(), r
	if began.After(e.acceptedBegan) {
		e.acceptedBegan = began
	}
	if before := e.refused[job]; before != nil && e.replies[before.reply] != nil {
		e.replies[before.reply].general = true
	}
	delete(e.refused, job)
}

// lastAccepted returns addresses that the server has taken. ok is false if it has taken none from this worker.
func (e *evidence) lastAccepted() (r addressPair, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.acceptedPair, !e.acceptedAt.IsZero()
}

// disproved returns the reply that a job got last, if other mails have shown that it is not about the account.
func (e *evidence) disproved(job string) (reply string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.refused[job]
	if before == nil || !e.acceptedBegan.After(before.at) {
		return ""
	}
	if record := e.replies[before.reply]; record != nil && record.general {
		return ""
	}
	return before.reply
}

// weigh notes a refusal, and says what follows from it.
func (e *evidence) weigh(r refusal) ruling {
	e.mu.Lock()
	defer e.mu.Unlock()
	reply := e.noteReply(r.reply)
	before := e.refused[r.job]
	if before == nil || before.reply != r.reply {
		before = &refusalRecord{at: r.refusedElsewhere}
	}
	disproved := !before.at.IsZero() && e.acceptedBegan.After(before.at)
	if !disproved && len(reply.witnesses) < witnessesNeeded {
		reply.witnesses[r.witness()] = true
	}
	proved := len(reply.witnesses) == witnessesNeeded
	reply.general = reply.general || proved
	// A quota or a throttle lets some mails through, so those do not speak against it.
	isLimit := reply.general && (r.accountSuspected || r.temporary)

	f := ruling{times: before.times + 1}
	switch {
	case disproved:
		f.charged = !isLimit
	case f.times == 1:
		f.slowDown, f.holdAll = r.temporary && (r.accountSuspected || isLimit), proved
	case r.accountSuspected, isLimit, proved:
	default:
		f.charged = time.Since(before.at) < lateReturn || before.times > lateReturnsExcused
	}
	if f.charged {
		delete(e.refused, r.job)
	} else {
		keep(e.refused, r.job, &refusalRecord{reply: r.reply, at: time.Now(), times: f.times})
	}
	return f
}

// witness says which refusals count as one. A reply without a known meaning may be about the recipient.
func (r refusal) witness() string {
	if r.accountSuspected {
		return r.job
	}
	return r.recipient
}

// noteReply returns the record of a reply that has just been given (e.mu is held).
func (e *evidence) noteReply(text string) *replyRecord {
	reply := e.replies[text]
	if reply == nil || time.Since(reply.given) > replyKeptFor {
		reply = &replyRecord{witnesses: map[string]bool{}}
		keep(e.replies, text, reply)
	}
	if e.acceptedAt.After(reply.given) {
		clear(reply.witnesses)
	}
	reply.given = time.Now()
	return reply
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
