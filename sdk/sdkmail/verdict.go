package sdkmail

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/resource"
	heddle "github.com/heddle-io/heddle/sdk"
)

const (
	// doubtWait is how long a mail steps back after its first refusal, so that others can show whom the reply concerns.
	doubtWait = 2 * time.Second
	// trialTries is how often a trial tries at a server that asks it to slow down.
	trialTries = 3
)

// errTryAgain tells hand to take another seat for the same mail.
var errTryAgain = errors.New("try again")

// judge returns the error for a mail that the server has not taken. It slows down or holds back the others if the
// trouble lies with the account.
func (m *Mailer) judge(ctx context.Context, s *seat, d *handover, err error) error {
	back, _ := errors.AsType[*setback](err)
	if back == nil && len(d.accepted) == 0 {
		back = d.unexplained
	}
	switch {
	case back == nil, ctx.Err() != nil && code(back) == 0:
		return m.charge(ctx, d, err)
	case back.step <= loggingIn && !back.refusedLogin() && ctx.Err() == nil && m.pool.makeDo():
		return errTryAgain
	case back.step <= loggingIn && !back.crowded():
		return m.holdBack(ctx, s, d, back)
	}
	blamed := back.blames(d.known)
	if blamed == theMail {
		return m.charge(ctx, d, err)
	}
	r := refusal{job: d.job, origin: d.origin, recipient: strings.ToLower(d.Rcpts[0]), reply: back.essence(d.known.sender), temporary: code(back) < 500}
	blamed = m.crossCheck(ctx, s, d, back, blamed)
	r.accountSuspected, r.othersTaken = blamed == theAccount, blamed == theMail
	// A quota may have opened between the refusal and the check.
	if r.othersTaken && (r.temporary || !m.evidence.isGeneral(r.reply)) {
		return m.charge(ctx, d, err)
	}
	if !r.temporary && !r.accountSuspected && !d.trial {
		r.waitingSince = time.Now()
		r.refusedElsewhere = firstRefused(ctx, r.reply)
	}
	f := m.evidence.weigh(r)
	if f.charged {
		return m.charge(ctx, d, err)
	}
	if f.slowDown {
		f.holdAll = m.slowDown(ctx, s, back) && f.holdAll
	}
	switch {
	case d.trial && r.temporary && r.accountSuspected && f.times < trialTries:
		return errTryAgain
	case f.holdAll:
		return m.holdBack(ctx, s, d, back)
	}
	alone := &hold{why: m.describe(d, back), summary: back.Summary(), at: time.Now(), length: doubtWait}
	if f.times > 1 {
		first := back.firstHold(d.known)
		if f.passed {
			first = holdBrief
		}
		alone.length = min(first<<min(f.times-2, 10), holdLongest)
	}
	return alone.putOffAlone(d.trial)
}

// charge returns the error for a mail that has failed by itself. Its attempt counts.
func (m *Mailer) charge(ctx context.Context, d *handover, err error) error {
	if back, ok := errors.AsType[*setback](err); ok && back.aboutSender() {
		err = fmt.Errorf("%w%s", err, m.senderAdvice(d))
	}
	if code(err) >= 500 {
		err = heddle.NoRetry(err)
	}
	if errors.Is(err, net.ErrClosed) && ctx.Err() != nil { // by this worker
		err = context.Cause(ctx)
	}
	return because(ctx, fmt.Errorf("mail server %s: %w", m.cfg.Addr, err))
}

// crossCheck asks the server whether it would take an envelope that should be good, and sends no mail. If it would,
// the refusal is about the addresses of this mail. That settles a dead address at once, however many follow it.
func (m *Mailer) crossCheck(ctx context.Context, s *seat, d *handover, back *setback, blamed blame) blame {
	good, ok := m.goodPair(d)
	switch {
	case !ok, s.conn == nil, s.conn.broken:
		return blamed
	case back.step == atSender && code(back) >= 500 && good.sender != d.Bounce:
		good.recipient = ""
	case back.step != atRecipient, blamed == theAccount && !quotaWords.MatchString(back.words()):
		return blamed
	}
	other := s.conn.rehearse(ctx, good)
	switch {
	case other == nil:
		return theMail
	case s.conn.broken:
		return blamed
	case back.step == atSender:
		return theAccount
	case other.step == atRecipient && other.essence("") != back.essence(""): // the server tells recipients apart
		return theMail
	case other.step == atRecipient && d.known.proven && good.recipient != d.Rcpts[0]: // it has taken that recipient before
		return theAccount
	}
	return blamed
}

// firstRefused returns when an earlier attempt of the job got a reply, or zero. The time is stored as a step, since
// the job may return to a worker that knows nothing of it. There, bad mails that return in a row would prove a hold.
func firstRefused(ctx context.Context, reply string) time.Time {
	isFirst, sum := false, sha256.Sum256([]byte(reply))
	at, err := heddle.Step(ctx, fmt.Sprintf("refusal %x", sum[:4]), func(context.Context) (time.Time, error) {
		isFirst = true
		return time.Now(), nil
	})
	if err != nil || isFirst { // without the step, this worker's own evidence decides
		return time.Time{}
	}
	return at
}

// slowDown lowers the number of connections or the rate. It reports whether that has been tried in vain.
func (m *Mailer) slowDown(ctx context.Context, s *seat, back *setback) (inVain bool) {
	isNews, inVain := m.pool.slowDown(s, back.crowded())
	if isNews {
		heddle.Logger(ctx).Warn("mails slowed down", "error", loggable(ctx, "mail server "+m.cfg.Addr+": "+back.Error(), back),
			"hint", m.cfg.named("the worker adjusts its sending rate automatically; to avoid these rejections, set a rate limit or Config.Connections"))
	}
	return inVain && !back.crowded() // other workers may be using the connections
}

// holdBack stops all mails for a while, and returns the error for the one that was refused.
func (m *Mailer) holdBack(ctx context.Context, s *seat, d *handover, back *setback) error {
	wanted := &hold{why: m.describe(d, back), summary: back.Summary(), length: back.firstHold(d.known), login: back.refusedLogin()}
	if back.refusedLogin() && m.cfg.TokenFile == "" {
		wanted.length = holdPassword
		// The leader reopens the resource after a restart only for the built-in worker.
		job := heddle.JobInfo(ctx)
		if provider := resource.OfKind(job.Uses, resourceKind); provider != "" && !slices.Contains(builtin.HoldingKinds, job.Kind) {
			wanted.why += fmt.Sprintf(`; then run "heddle limit open %s" to resume sending immediately`, provider)
		}
	}
	if back.step > loggingIn {
		wanted.triedOrigins = []string{d.origin}
	}
	h, begun := m.pool.holdBack(s, wanted)
	if begun {
		heddle.Logger(ctx).Warn("mails held back", "for", h.length, "error", loggable(ctx, h.why, back))
	}
	return h.putOff(ctx, d.trial, true)
}

// describe says what the server has answered and, if that is known, what to do about it.
func (m *Mailer) describe(d *handover, back *setback) string {
	why := back.Error()
	switch {
	case back.refusedLogin() && m.cfg.TokenFile != "":
		why = m.cfg.named("it refuses the token in Config.TokenFile: ") + why + "; renew the token"
	case back.refusedLogin():
		why = m.cfg.named("it refuses Config.User and Config.Password: ") + why + "; correct the credentials and restart the worker"
	case code(back) == 530 && m.cfg.User == "":
		why += m.cfg.named("; restart the worker with Config.User and Config.Password")
	case back.aboutSender(), code(back) >= 500 && back.names(d.known.sender):
		why += m.senderAdvice(d)
	}
	return "mail server " + m.cfg.Addr + ": " + why
}

func (m *Mailer) senderAdvice(d *handover) string {
	setting := "from or bounce_to"
	if d.known.usualSender {
		setting = m.cfg.named("Config.From or Config.BounceTo")
	}
	return fmt.Sprintf("; check that your provider lets you send as %s, or change %s", d.From.Address, setting)
}
