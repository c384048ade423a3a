package sdkmail

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/mail"
	"strings"

	"github.com/heddle-io/heddle/internal/campaign/email"
	heddle "github.com/heddle-io/heddle/sdk"
)

func (m *Mailer) defaults() email.Defaults {
	return email.Defaults{From: m.cfg.From, BounceTo: m.cfg.BounceTo}
}

// usualSender reports whether a mail is from the addresses in the mailer's settings.
func (m *Mailer) usualSender(e email.Envelope) bool {
	from, err := email.ParseAddress("", m.cfg.From)
	if err != nil {
		return false
	}
	bounce, _ := m.defaults().BounceAddress(email.Message{}, from) // New has looked at it
	return strings.EqualFold(e.From.Address, from.Address) && strings.EqualFold(e.Bounce, bounce)
}

// messageID returns the Message-ID of an email. It is the same in every attempt. The recipients and the subject are part
// of it, so that the emails of a handler that sends several do not pass for copies of each other.
func messageID(ctx context.Context, msg email.Message, from *mail.Address) string {
	key := rand.Text()
	if heddle.JobInfo(ctx).WorkflowID != "" {
		key = heddle.IdempotencyKey(ctx)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q", key, msg.To, msg.Cc, msg.Bcc, msg.Subject))
	return email.MessageID(hex.EncodeToString(sum[:16]), from)
}

// goodPair returns addresses that the server should take: those of the last accepted mail, else the worker's own.
func (m *Mailer) goodPair(d *handover) (good addressPair, ok bool) {
	good, ok = m.evidence.lastAccepted()
	if !ok {
		good = addressPair{sender: d.Bounce, recipient: d.From.Address}
		if from, err := email.ParseAddress("", m.cfg.From); err == nil {
			good.sender, _ = m.defaults().BounceAddress(email.Message{}, from) // New has looked at it
			good.recipient = from.Address
		}
	}
	if d.known.usualSender { // its refusal is never that of one mail
		good.sender = d.Bounce
	}
	return good, email.ASCII(good.sender + good.recipient)
}
