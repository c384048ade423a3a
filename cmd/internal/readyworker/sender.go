package readyworker

import (
	"fmt"
	"net/mail"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/compose"
	heddle "github.com/heddle-io/heddle/sdk"
)

func (m mailer) defaults() compose.Defaults {
	return compose.Defaults{From: m.from, BounceTo: m.bounceTo}
}

// usualSender reports whether a mail is from the addresses in the worker's flags.
func (m mailer) usualSender(e compose.Envelope) bool {
	from, err := compose.ParseAddress("", m.from)
	if err != nil {
		return false
	}
	bounce, _ := m.defaults().BounceAddress(letter{}, from) // check has looked at it
	return strings.EqualFold(e.From.Address, from.Address) && strings.EqualFold(e.Bounce, bounce)
}

func messageID(job heddle.Info, from *mail.Address) string {
	domain := from.Address[strings.LastIndexByte(from.Address, '@')+1:]
	return fmt.Sprintf("<%s.%d@%s>", job.WorkflowID, job.Node, domain)
}

// goodPair returns addresses that the server should take: those of the last accepted mail, else the worker's own.
func (m mailer) goodPair(d *handover) (good addressPair, ok bool) {
	good, ok = m.evidence.lastAccepted()
	if !ok {
		good = addressPair{sender: d.Bounce, recipient: d.From.Address}
		if from, err := compose.ParseAddress("", m.from); err == nil {
			good.sender, _ = m.defaults().BounceAddress(letter{}, from) // check has looked at it
			good.recipient = from.Address
		}
	}
	if d.known.usualSender { // its refusal is never that of one mail
		good.sender = d.Bounce
	}
	return good, compose.ASCII(good.sender + good.recipient)
}
