package sdkmail

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/resource"
	heddle "github.com/heddle-io/heddle/sdk"
)

// How long mails are held back. The time doubles with each refusal in a row.
const (
	holdBrief    = 5 * time.Second
	holdRefused  = time.Minute
	holdPassword = 10 * time.Minute // servers lock an account after a few tries within half an hour
	holdLongest  = 15 * time.Minute
	// closedForLogin is how long a worker with wrong credentials closes the resource at a time. It closes it again with its
	// next job, without another login, so the closing ends soon after the worker does. A closing of a minute or less
	// would raise no alert.
	closedForLogin = 70 * time.Second
	// holdHandedOver is the time by which the engine has closed a resource.
	holdHandedOver = 5 * time.Second
)

// hold is a time in which one email, a campaign or all emails wait. It is the error of the emails that meet it.
type hold struct {
	why     string
	summary string // replaces why if payloads are hidden
	at      time.Time
	length  time.Duration
	login   bool // more tries may lock the account
	// reply is the essence of the rejection. The server has lifted that reply if it accepts an email after the hold.
	reply string
	// ofCampaign is set for the hold of a breaker, which never closes the shared resource.
	ofCampaign bool
	// passesUntried is set if a repeated rejection began the breaker's hold. It then stops only emails that have been
	// rejected too, because a few bad emails must not stop the others whenever they return.
	passesUntried bool
	// unbounded exempts emails from the engine's limit of a day, because the reply may be a quota: see Mailer.postpone.
	unbounded bool
}

// applicant is a mail that asks for a seat.
type applicant struct {
	job   string
	named bool // its job names the provider in uses
	trial bool // somebody is waiting for its answer: see email.TrialHeader
}

func (h *hold) Error() string { return h.textWith(h.why) }

// Summary is for workerhook.Summary.
func (h *hold) Summary() string { return h.textWith(h.summary) }

func (h *hold) textWith(why string) string {
	return errtext.HoldUntil(h.at.Add(h.length)) + why
}

// left is the rest of the time, in whole seconds.
func (h *hold) left() time.Duration {
	return max(0, h.length-time.Since(h.at)+time.Second-1).Truncate(time.Second)
}

// extendedFor returns a breaker's hold for an email that has been rejected so many times. The least rejected email
// returns first and becomes the probe. Otherwise one bad address could be the probe every time.
func (h *hold) extendedFor(rejections int) *hold {
	extended := *h
	extended.length += min(time.Duration(rejections)*doubtWait, time.Minute)
	return &extended
}

// stops reports whether a mail has to wait. The engine holds back a job that names its provider.
// If it starts one early, the resource has been opened.
func (h *hold) stops(a applicant) bool {
	switch {
	case h == nil || h.left() == 0:
		return false
	case h.login:
		return true
	}
	return !a.named && !a.trial || time.Since(h.at) < holdHandedOver
}

// beginAfter starts the hold, and makes it at least twice as long as the previous one, which may be nil.
func (h *hold) beginAfter(previous *hold) {
	h.at = time.Now()
	if previous != nil {
		h.length = min(max(h.length, 2*previous.length), holdLongest)
	}
}

// putOff ends the attempt of a job without counting it, and closes the resource that it names. Only a job that the
// server itself has refused may fail for that, after a day.
func (h *hold) putOff(ctx context.Context, trial, refused bool) error {
	wait := max(h.left(), time.Second)
	switch provider := resource.OfKind(heddle.JobInfo(ctx).Uses, resourceKind); {
	case provider != "" && !trial && h.unbounded && !refused:
		wait = min(wait, holdHandedOver) // the rejected job closes the resource, and this one returns to wait for it
	case provider != "" && !trial && !h.ofCampaign:
		if h.login {
			wait = min(wait, closedForLogin)
		}
		return fmt.Errorf("%w: %w", heddle.Throttled(provider, wait), errcode.Attach(errcode.Held, h))
	case refused || trial:
		return h.putOffAlone(trial)
	}
	return fmt.Errorf("%w: %w", heddle.Snooze(wait), errcode.Attach(errcode.Held, h))
}

// putOffAlone lets a refused job wait, and no other. A trial fails instead.
func (h *hold) putOffAlone(trial bool) error {
	if trial {
		return heddle.NoRetry(workerhook.WithSummary(errors.New(h.why), h.summary))
	}
	wait := max(h.left(), time.Second)
	if h.unbounded {
		return fmt.Errorf("%w: %w", heddle.Snooze(wait), errcode.Attach(errcode.Held, h))
	}
	return fmt.Errorf("%w: %w", heddle.Throttled(resourceKind, wait), errcode.Attach(errcode.Held, h))
}
