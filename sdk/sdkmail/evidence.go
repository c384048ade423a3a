package sdkmail

import (
	"cmp"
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
	// A mail is charged for a reply of unknown meaning once it has got it so often in a row while no other mail did:
	// lonelyUnproved times, or lonelyPassed times if the reply has passed for another mail.
	lonelyUnproved = 2
	lonelyPassed   = 6
	// passesWithin is how long a reply may take to prove that it passes. It outlasts a quota by the hour and a hold.
	passesWithin = time.Hour + 2*holdLongest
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
	// beganByOrigin is acceptedBegan for each origin.
	beganByOrigin map[string]time.Time
}

// addressPair is the sender and one recipient of an envelope.
type addressPair struct{ sender, recipient string }

// replyRecord is what is known of one reply.
type replyRecord struct {
	given     time.Time       // last
	witnesses map[string]bool // who got it since the last accepted mail; at most witnessesNeeded
	// general says that the reply has proved to be about the account, or that a mail which got it was accepted later.
	general bool
	// passed says that a mail which got the reply was accepted later, or that the reply has stopped new mails twice, and the
	// same letter was accepted in between. So it is a quota, whatever its code and words.
	passed bool
	// stopped is when witnessesNeeded mails of one spell last got the reply for their first time.
	stopped time.Time
	spell   *spell // the latest
}

// spell says who has got a reply between two accepted mails.
type spell struct {
	firstJob string
	shared   bool // another job has got it too
	newJobs  int  // that had not got it before
}

// refusalRecord is the last refusal of a job that was put off for it.
type refusalRecord struct {
	reply string
	at    time.Time
	times int // in a row
	spell *spell
	// lonely counts the refusals in a row that no other mail has shared.
	lonely int
	// doubted is when the mail was last refused again although others had been accepted meanwhile.
	doubted time.Time
}

// refusal is a reply that may be about the mail or about the account.
type refusal struct {
	job, recipient string
	origin         string
	reply          string // as setback.essence returns it
	temporary      bool
	// accountSuspected says that the codes or the words of the reply point to the account.
	accountSuspected bool
	// othersTaken says that the server would have taken another recipient a moment later.
	othersTaken bool
	// refusedElsewhere is when another worker got the same reply for this job; zero if none did.
	refusedElsewhere time.Time
	// waitingSince is when the refusal began to wait for the engine, which stores it. It is zero if it has not waited.
	waitingSince time.Time
}

// ruling is what follows from a refusal.
type ruling struct {
	// charged says that the reply is about this mail. Otherwise the mail waits, and its attempt does not count.
	charged bool
	times   int // how often in a row the mail has got the reply
	// slowDown asks for a lower pace, and holdAll for a hold. Only a mail's first refusal does either. Otherwise a few
	// bad mails would stop the others whenever they return.
	slowDown, holdAll bool
	passed            bool // as in replyRecord
}

func newEvidence() *evidence {
	return &evidence{replies: map[string]*replyRecord{}, refused: map[string]*refusalRecord{}, beganByOrigin: map[string]time.Time{}}
}

// accepted notes a mail that the server has taken.
func (e *evidence) accepted(mail applicant, began time.Time, r addressPair) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.acceptedAt, e.acceptedPair = time.Now(), r
	if began.After(e.acceptedBegan) {
		e.acceptedBegan = began
	}
	if began.After(e.beganByOrigin[mail.origin]) {
		keep(e.beganByOrigin, mail.origin, began)
	}
	if before := e.refused[mail.job]; before != nil && e.replies[before.reply] != nil {
		reply := e.replies[before.reply]
		reply.general, reply.passed = true, true
	}
	delete(e.refused, mail.job)
}

// isGeneral reports whether a reply has proved to be about the account, or to pass.
func (e *evidence) isGeneral(reply string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	record := e.replies[reply]
	return record != nil && record.general && time.Since(record.given) <= replyKeptFor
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
	reply := e.noteReply(r.reply, r.job)
	before := e.refused[r.job]
	if before == nil || before.reply != r.reply {
		before = &refusalRecord{at: r.refusedElsewhere}
	}
	disproved := !before.at.IsZero() && e.acceptedBegan.After(before.at)
	// Refusals that wait for the engine arrive here in a row, even if the server has accepted mails between them.
	overtaken := !r.waitingSince.IsZero() && e.acceptedAt.After(r.waitingSince)
	if !disproved && !overtaken && len(reply.witnesses) < witnessesNeeded {
		reply.witnesses[r.witness()] = true
	}
	proved := len(reply.witnesses) == witnessesNeeded
	reply.general = reply.general || proved
	if before.at.IsZero() && !r.othersTaken && !overtaken {
		reply.noteNewJob(e.beganByOrigin[r.origin])
	}
	// A quota or a throttle lets some mails through, so those do not speak against it.
	isLimit := reply.general && (r.accountSuspected || r.temporary)

	record := before.followedBy(r, reply.spell, disproved)

	f := ruling{times: record.times, passed: reply.passed}
	switch {
	case f.times == 1 && !disproved:
		// Only a throttle by the second follows an accepted mail at once and ends soon, but that is worth a try.
		mayBeThrottle := time.Since(e.acceptedAt) < pacePause && (r.accountSuspected || proved)
		f.slowDown = r.temporary && (r.accountSuspected || isLimit) || reply.passed || mayBeThrottle
		f.slowDown, f.holdAll = f.slowDown && !r.othersTaken, proved && !r.othersTaken
	case isLimit:
	case reply.passed: // A server may give a dead address the same reply as it gives for its quota.
		f.charged = record.lonely >= lonelyPassed
	case r.othersTaken:
		f.charged = record.lonely >= lonelyUnproved
	case disproved && (!reply.general || !e.beganByOrigin[r.origin].After(before.at)):
		f.charged = true
	case !record.doubted.IsZero(): // The same letter has gone to others, so a quota may have opened and closed again.
		f.charged = record.lonely >= lonelyUnproved || time.Since(record.doubted) > passesWithin
	case r.accountSuspected, proved:
	default:
		f.charged = time.Since(before.at) < lateReturn || before.times > lateReturnsExcused
	}
	if f.charged {
		delete(e.refused, r.job)
	} else {
		keep(e.refused, r.job, record)
	}
	return f
}

// noteNewJob notes that a job has got the reply for the first time. letterAccepted is when the newest accepted mail of its origin began.
func (reply *replyRecord) noteNewJob(letterAccepted time.Time) {
	reply.spell.newJobs++
	if reply.spell.newJobs == witnessesNeeded {
		hasOpenedBetween := !reply.stopped.IsZero() && letterAccepted.After(reply.stopped)
		reply.passed = reply.passed || reply.general && hasOpenedBetween
		reply.stopped = time.Now()
	}
}

// followedBy returns the record for the job's next refusal. disproved says that a mail was accepted between the two.
func (before *refusalRecord) followedBy(r refusal, now *spell, disproved bool) *refusalRecord {
	next := &refusalRecord{reply: r.reply, at: time.Now(), times: before.times + 1, spell: now, lonely: before.lonely, doubted: before.doubted}
	switch {
	case r.othersTaken, disproved && before.spell != nil && !before.spell.shared:
		next.lonely++
	case disproved:
		next.lonely = 0
	}
	if disproved {
		next.doubted = next.at
	}
	return next
}

// witness says which refusals count as one. A reply without a known meaning may be about the recipient.
func (r refusal) witness() string {
	if r.accountSuspected {
		return r.job
	}
	return r.recipient
}

// noteReply returns the record of a reply that has just been given (e.mu is held).
func (e *evidence) noteReply(text, job string) *replyRecord {
	reply := e.replies[text]
	if reply == nil || time.Since(reply.given) > replyKeptFor {
		reply = &replyRecord{witnesses: map[string]bool{}, spell: &spell{}}
		keep(e.replies, text, reply)
	}
	if e.acceptedAt.After(reply.given) {
		clear(reply.witnesses)
		reply.spell = &spell{}
	}
	reply.spell.firstJob = cmp.Or(reply.spell.firstJob, job)
	reply.spell.shared = reply.spell.shared || job != reply.spell.firstJob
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
