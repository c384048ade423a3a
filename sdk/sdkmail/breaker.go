package sdkmail

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/series"
	heddle "github.com/heddle-io/heddle/sdk"
)

const (
	// giveUpAfter is how long a breaker holds a campaign of which the server accepts nothing.
	giveUpAfter = 24 * time.Hour
	// A breaker is dropped once no email has used it for idleBreakerKept or, if it has rejections, for breakerKept.
	idleBreakerKept = time.Minute
	breakerKept     = 6 * time.Hour
)

// campaignKey identifies the emails that share a breaker. Single jobs have neither a run nor a series.
type campaignKey struct {
	run, series, kind, sender string
	inBatch                   bool // keeps an alert apart from the batch that it reports on
}

// breakers has the breaker of each campaign. It is safe for concurrent use.
type breakers struct {
	mu    sync.Mutex
	all   map[campaignKey]*breaker
	swept time.Time
}

func (bs *breakers) of(job heddle.Info, sender string) *breaker {
	key := campaignKey{series: job.Headers[series.Header], kind: job.Kind, sender: sender, inBatch: job.Batch != 0}
	if key.series == "" && !job.Lone {
		key.run = job.WorkflowID
	}
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if time.Since(bs.swept) > idleBreakerKept {
		bs.swept = time.Now()
		maps.DeleteFunc(bs.all, func(_ campaignKey, b *breaker) bool {
			return time.Since(b.used) > breakerKept || time.Since(b.used) > idleBreakerKept && len(b.rejections) == 0
		})
	}
	b := bs.all[key]
	if b == nil {
		b = &breaker{mu: &bs.mu, turn: make(chan struct{}, 1), rejections: streak{}}
		bs.all[key] = b
	}
	b.used = time.Now()
	return b
}

// breaker is the circuit breaker of one campaign. It trips when several recipients in a row get an unclear reply, and
// then slows down or holds only that campaign. An accepted email resets it.
type breaker struct {
	// turn is held by the one email of the campaign that waits for a connection, so campaigns take turns in the pool.
	turn chan struct{}

	mu                        *sync.Mutex // that of breakers
	rejections                streak      // of recipients
	used, acceptedAt, tripped time.Time
	hold                      *hold // the last one, until an email is accepted
	pace                      pace
}

// admit waits for the campaign's turn and its pace. Unless it returns an error, which is a *hold or that of ctx, the
// caller must call endTurn. A probe does so only after the server's reply. rejections is how often in a row the email has
// been rejected.
func (b *breaker) admit(ctx context.Context, trial bool, rejections int) (isProbe bool, err error) {
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	for err == nil {
		h, wait := b.start()
		switch {
		case h != nil && h.left() > 0 && !trial && (rejections > 0 || !h.passesUntried):
			err = h.extendedFor(rejections)
		case wait == 0:
			return h != nil, nil
		default:
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	}
	b.endTurn()
	return false, err
}

func (b *breaker) endTurn() { <-b.turn }

func (b *breaker) start() (h *hold, wait time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hold, b.pace.start()
}

// accepted resets the breaker, unless the email was already under way when the hold began. It returns the reply
// of the hold that has ended, if any.
func (b *breaker) accepted(began time.Time) (heldBy string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pace.accepted(began)
	if b.hold != nil {
		if began.Before(b.hold.at) {
			return ""
		}
		if !b.hold.passesUntried { // otherwise this email was never held, and says nothing about the reply
			heldBy = b.hold.reply
		}
	}
	b.acceptedAt, b.tripped, b.hold = time.Now(), time.Time{}, nil
	clear(b.rejections)
	return heldBy
}

// rejected records an unclear reply. wasSending reports whether an email was accepted just before it.
func (b *breaker) rejected(recipient string, at time.Time) (tripped, wasSending bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	tripped = !b.acceptedAt.After(at) && b.rejections.add(recipient)
	if tripped && b.tripped.IsZero() {
		b.tripped = at
	}
	return tripped, at.Sub(b.acceptedAt) < pacePause
}

// slowDown lowers the campaign's rate, and reports whether that has been tried in vain.
func (b *breaker) slowDown(began time.Time) (inVain bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hold == nil {
		b.pace.throttled(began)
	}
	return b.hold != nil || b.pace.stalled()
}

// holdBack begins a hold, unless one is in force. It is twice as long as the one before.
func (b *breaker) holdBack(wanted *hold) (h *hold, begun bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hold != nil && b.hold.left() > 0 {
		if b.hold.passesUntried && !wanted.passesUntried {
			forAll := *b.hold // other goroutines may be reading the hold
			forAll.passesUntried = false
			b.hold = &forAll
		}
		return b.hold, false
	}
	wanted.beginAfter(b.hold)
	if wanted.length == holdLongest {
		// All campaigns and workers probe at the same time. Otherwise the first could use up a renewed quota, and the
		// others would give up without having seen it.
		wanted.at = wanted.at.Truncate(holdLongest)
	}
	b.hold, b.pace = wanted, pace{}
	return b.hold, true
}

// giveUp ends the hold if the breaker has been tripped for giveUpAfter, and reports whether it has. Each email is then
// still tried, because an alert in the same run, or a corrected email, may be accepted.
func (b *breaker) giveUp() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	isOver := !b.tripped.IsZero() && time.Since(b.tripped) >= giveUpAfter
	if isOver {
		b.hold = nil
	}
	return isOver
}
