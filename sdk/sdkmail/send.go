package sdkmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/email"
	"github.com/heddle-io/heddle/internal/errtext"
	"github.com/heddle-io/heddle/internal/ownrun"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/textcut"
	heddle "github.com/heddle-io/heddle/sdk"
)

// ErrInDoubt is wrapped by the error for an email that was sent in full, but that the server has not answered. The email
// may have been delivered, so its job is not retried, unless [Message.RepeatIfUnknown] is set. Like every error
// from [heddle.NewError], [errors.Is] still finds it in the stored error of a step or job.
var ErrInDoubt = heddle.NewError(errtext.MayHaveBeenDelivered)

// resourceKind begins the names by which jobs name their mail provider in JobOptions.Uses.
const resourceKind = "smtp"

// Send hands one email to the mail server. It succeeds if the server accepts the email for at least one address in To
// or, if To is empty, for any recipient. If it accepts nobody in To, the copies are not sent either.
//
// Pass Send the context of the handler or step, or [heddle.Item.Context] in HandleMany, and return its error:
//
//   - If the message is invalid, or the server refuses it permanently, the error is a [heddle.NoRetry].
//   - If the server defers this email, as greylisting does, the error is an ordinary one, and the job's retry policy applies.
//   - If a quota is used up, the credentials are wrong or the server cannot be reached, the error is a
//     [heddle.Throttled] or a [heddle.Snooze]. The job waits, and the attempt is not counted. A job that
//     the server keeps turning away for 24 hours fails.
//   - If a refusal may concern either the email or the account, the job waits in the same way until the mailer can tell
//     which. That usually takes a few seconds.
//   - If the server does not answer an email that it has received in full, the error wraps [ErrInDoubt].
//
// If a worker dies between the server's reply and the report of the job, the email is sent again. Both copies have the
// same Message-ID, which is derived from [heddle.IdempotencyKey], the recipients and the subject, so many mailboxes show
// only one. Therefore two emails with the same recipients and subject need a job or step each. Outside a handler, the
// Message-ID is random, and nothing retries.
func (m *Mailer) Send(ctx context.Context, msg Message) (Receipt, error) {
	return m.sendFor(ctx, heddle.JobInfo(ctx), msg)
}

// sendFor is Send for the email of that job.
func (m *Mailer) sendFor(ctx context.Context, job heddle.Info, msg Message) (Receipt, error) {
	d, id, err := m.prepare(ctx, job, msg)
	if err != nil {
		return Receipt{}, heddle.NoRetry(err)
	}
	err = m.hand(ctx, d)
	switch {
	case len(d.unknown) > 0 && !msg.RepeatIfUnknown:
		return Receipt{}, heddle.NoRetry(d.doubt(err))
	case len(d.unknown) > 0 && len(d.accepted) == 0:
		return Receipt{}, d.doubt(err)
	case len(d.accepted) == 0:
		return Receipt{}, err
	case err != nil: // Another attempt would repeat the email for those who have it.
		for _, to := range d.todo {
			d.later[to] = err.Error()
		}
	}
	return Receipt{MessageID: id, Reply: d.reply, Recipients: len(d.accepted), Accepted: d.accepted, Refused: d.refused, Later: d.later}, nil
}

// prepare checks and encodes a message. id is its Message-ID.
func (m *Mailer) prepare(ctx context.Context, job heddle.Info, public Message) (d *handover, id string, err error) {
	msg, err := public.internal()
	if err != nil {
		return nil, "", err
	}
	content, err := msg.Content()
	if err != nil {
		return nil, "", err
	}
	if cmp.Or(msg.From, m.cfg.From) == "" {
		return nil, "", m.cfg.errorf("from: empty, and there is no default; set from, or Config.From")
	}
	e, err := m.defaults().Envelope(msg)
	if err != nil {
		return nil, "", err
	}
	id = msg.Header("Message-ID")
	if id == "" {
		id = messageID(ctx, msg, e.From)
	}
	headers, err := msg.AllHeaders(id, time.Now())
	if err != nil {
		return nil, "", err
	}
	d = &handover{Envelope: e, headers: headers, content: content, outcome: newOutcome(), todo: e.Rcpts}
	d.known = sending{sender: e.From.Address, recipient: e.Rcpts[0], usualSender: m.usualSender(e)}
	d.applicant = applicant{
		job:    job.ID() + " " + e.Rcpts[0], // the steps of a flow share its id
		origin: e.From.Address + " " + job.WorkflowID,
		named:  resource.OfKind(job.Uses, resourceKind) != "",
		trial:  job.Headers[email.TrialHeader] != "",
	}
	return d, id, nil
}

// doubt is the error of a mail that the server has not answered.
func (d *handover) doubt(err error) error {
	others := ""
	if len(d.accepted) > 0 {
		others = fmt.Sprintf("; it was delivered to %d others, and not sent to %d", len(d.accepted), len(d.Rcpts)-len(d.accepted)-len(d.unknown))
	}
	err = fmt.Errorf("the mail to %s %w: it was sent in full, but not answered: %w%s; look for %s in the server's log before you retry the job",
		textcut.Excerpt(strings.Join(d.unknown, ", ")), ErrInDoubt, err, others, d.headers["Message-Id"])
	return ownrun.WithSummary(err, "the mail "+errtext.MayHaveBeenDelivered+": it was sent in full, but not answered")
}

// hand takes a connection and hands the mail over. If the trouble lies with a connection, it
// takes another.
func (m *Mailer) hand(ctx context.Context, d *handover) error {
	for {
		s, err := m.pool.take(ctx, d.applicant)
		if h, ok := errors.AsType[*hold](err); ok {
			return h.putOff(ctx, d.trial, false)
		} else if errors.Is(err, errClosed) {
			return err
		} else if err != nil { // the job has only waited for others
			return fmt.Errorf("%w: no connection to the mail server %s was free: %w", heddle.Snooze(0), m.cfg.Addr, context.Cause(ctx))
		}
		err = m.use(ctx, s, d)
		if len(d.accepted) > 0 {
			m.evidence.accepted(d.applicant, s.began, addressPair{d.Bounce, d.accepted[0]})
			m.pool.accepted(s)
		}
		if err != nil {
			err = m.judge(ctx, s, d, err)
		}
		m.pool.leave(s)
		if !errors.Is(err, errTryAgain) {
			return err
		}
	}
}

// use hands the mail over on the connection of a seat, or on a new one.
func (m *Mailer) use(ctx context.Context, s *seat, d *handover) error {
	_, d.known.proven = m.evidence.lastAccepted()
	d.known.disproved = m.evidence.disproved(d.job)
	if s.conn != nil {
		err := d.run(ctx, s.conn)
		if back, ok := errors.AsType[*setback](err); !ok || !back.stale() || ctx.Err() != nil {
			return err
		}
		s.conn.close()
	}
	var back *setback
	s.conn, back = m.connect(ctx)
	if back != nil {
		return back
	}
	m.pool.opened()
	return d.run(ctx, s.conn)
}
