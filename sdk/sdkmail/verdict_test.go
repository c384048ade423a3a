package sdkmail

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// documentedReply is a provider's reply. TO stands for the recipient, and ID for what differs each time.
type documentedReply struct {
	text  string
	steps string // at which it is tried
	// ofAccount says that the provider means the account.
	ofAccount bool
}

const anyStep, laterSteps = "MAIL RCPT DATA .", "RCPT DATA ."

// Few providers say at which step they give a reply, so most are tried at all.
var documentedReplies = []documentedReply{
	// docs.aws.amazon.com/ses/latest/dg/troubleshoot-smtp.html
	{"421 Too many concurrent SMTP connections", "HELLO " + anyStep, true},
	{"451 Temporary service failure", anyStep, true},
	{"454 Throttling failure: Daily message quota exceeded", anyStep, true},
	{"454 Throttling failure: Maximum sending rate exceeded", anyStep, true},
	{"454 Temporary authentication failure", "AUTH", true},
	{"530 Authentication required", anyStep, true},
	{"535 Authentication Credentials Invalid", "AUTH", true},
	{"554 Access denied: User arn:aws:iam::1:user/shop is not authorized to perform ses:SendRawEmail on resource ID", anyStep, true},
	{"554 Message rejected: Email address is not verified. The following identities failed the check in region EU-WEST-1: shop@example.com", anyStep, true},
	{"554 Message rejected: Email address is not verified. The following identities failed the check in region EU-WEST-1: TO, shop@example.com", ".", true},
	{"554 Message rejected: Email address is not verified. The following identities failed the check in region EU-WEST-1: TO", ".", false},
	{"552 Message is too long.", ".", false},
	// SES's replies about malformed addresses
	{"554 Transaction failed: Invalid domain name: 'example.c'.", ".", false},
	{"554 Transaction failed: Illegal address", ".", false},
	{"554 Transaction failed: Missing final '@domain'", ".", false},
	{"554 Transaction failed: Domain contains illegal character", ".", false},
	{"554 Transaction failed: Local address contains control or whitespace", ".", false},
	// support.google.com/a/answer/3726730 and 6140680
	{"421 4.7.0 Try again later, closing connection. ID - gsmtp", "HELLO " + anyStep, true},
	{"450 4.2.1 Peak SMTP relay limit exceeded for customer. ID - gsmtp", anyStep, true},
	{"550 5.4.5 Daily user sending limit exceeded. ID - gsmtp", anyStep, true},
	{"550 5.7.0 Mail relay denied [192.0.2.1]. ID - gsmtp", anyStep, true},
	{"550 5.7.1 Invalid credentials for relay [192.0.2.1]. ID - gsmtp", anyStep, true},
	{"450 4.2.1 The user you are trying to contact is receiving mail too quickly. ID - gsmtp", "RCPT", false},
	{"452 4.2.2 The email account that you tried to reach is over quota. ID - gsmtp", laterSteps, false},
	{"550 5.1.1 The email account that you tried to reach does not exist. ID - gsmtp", laterSteps, false},
	{"550 5.2.1 The email account that you tried to reach is disabled. ID - gsmtp", laterSteps, false},
	// learn.microsoft.com/en-us/exchange/troubleshoot/send-emails/smtp-submission-improvements, and Exchange's reports
	{"432 4.3.2 Concurrent connections limit exceeded. [ID]", anyStep, true},
	{"550 5.1.8 Access denied, bad outbound sender [ID]", anyStep, true},
	{"550 5.7.606 Access denied, banned sending IP [192.0.2.1]. [ID]", anyStep, true},
	{"550 5.7.64 TenantAttribution; Relay Access Denied [ID]", anyStep, true},
	{"554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", ".", true},
	{"554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException", ".", true},
	{"550 5.4.1 Recipient address rejected: Access denied. [ID]", "RCPT", false},
	{"554 5.2.0 STOREDRV.Submission.Exception:InvalidRecipientsException", ".", false},
	// GMX and IONOS begin most refusals with the words that RFC 5321 suggests for the code.
	{"550 Requested action not taken: mailbox unavailable Failure sending mail. Try again later", anyStep, true},
	{"550 Requested action not taken: mailbox unavailable", anyStep, true},
	{"550 Requested action not taken: mailbox unavailable", "RCPT", false},
	{"550 Requested action not taken: mailbox unavailable invalid DNS MX or A/AAAA resource record", "RCPT", false},
	// Postfix, SendGrid and others
	{"550 Too many recipients, try again later", laterSteps, true},
	{"452 Mailbox full, try again later", laterSteps, false},
	{"452 4.2.2 Mailbox full, try again later", laterSteps, false},
	{"552 Requested mail action aborted, mailbox not found", laterSteps, false},
	{"550 Mailbox is full / Blocks limit exceeded / Inode limit exceeded", laterSteps, false},
	{"554 no service for your address", "HELLO", true},
	{"451 Authentication failed: Maximum credits exceeded", "AUTH", true},
	{"450 4.7.1 Error: too much mail from 192.0.2.1", anyStep, true},
	{"450 4.7.1 Error: too many recipients from 192.0.2.1", "RCPT", true},
	{"452 4.5.3 Too many recipients", "RCPT", true},
	{"553 5.7.1 <shop@example.com>: Sender address rejected: not owned by user", anyStep, true},
	{"554 5.7.1 <TO>: Relay access denied", "RCPT", true},
	{"554 5.7.1 <TO>: Recipient address rejected: Access denied", "RCPT", true},
	{"554 5.2.0 stopped", ".", true},
	{"550 words that no list has", anyStep, true},
	{mailtest.HangUp, "HELLO MAIL", true},
	{"451 4.7.1 <TO>: Recipient address rejected: Greylisted", "RCPT", false},
	{"550 <throttle@b.c> is unknown", "RCPT", false},
	{"550 5.7.1 refused by policy", "RCPT", false},
	{"550 no such user", laterSteps, false},
	{"554 5.7.1 <TO>: Recipient address rejected: Policy Rejection- Quota Exceeded.", "RCPT", false},
	{"554 5.7.1 <TO>: Recipient address rejected: only 10 messages per day", "RCPT", false},
	{"550 5.4.6 Routing loop detected", "RCPT", false},
	{"552 5.2.2 message quota exceeded", laterSteps, false},
	{"552 5.3.4 message size limit exceeded", anyStep, false},
}

// script gives the reply at a step whenever applies says so.
func (r documentedReply) script(step string, applies func(mailtest.Turn) bool) func(mailtest.Turn) string {
	var ids atomic.Int64
	return func(now mailtest.Turn) string {
		if now.Verb != step || !applies(now) {
			return ""
		}
		to := strings.Trim(strings.TrimPrefix(now.To, "RCPT TO:"), "<>")
		return strings.NewReplacer("STORE", "STORE", "TO", to, "ID", fmt.Sprint("x", ids.Add(1))).Replace(r.text)
	}
}

func isBad(now mailtest.Turn) bool { return strings.Contains(now.From+now.To, "<bad") }

// The account is refused for a while, from the start or after one mail.
func noMailIsLost(t *testing.T, r documentedReply, step, extension string) {
	for before := range 2 {
		var refusing atomic.Bool
		c := startCampaign(t, 1, r.script(step, func(mailtest.Turn) bool { return refusing.Load() }), extension)
		c.add(before, "first", "")
		c.after(2 * idleFor)
		refusing.Store(true)
		c.add(5, "reader", "")
		_, charged, last := c.after(10 * time.Minute)
		if heldBack(last) == nil || r.text != mailtest.HangUp && !strings.Contains(last.Error(), r.text[:4]) {
			t.Errorf("after %d mails: the error is %v", before, last)
		}
		refusing.Store(false)
		if sent, _, last := c.after(time.Hour); sent != before+5 {
			t.Errorf("after %d mails: %d sent, %d charged: %v", before, sent, charged, last)
		}
	}
}

// Whatever its words, a reply that only one mail gets stops no other, and that mail is charged.
func oneMailHoldsNoOther(t *testing.T, r documentedReply, step, extension string) {
	c := startCampaign(t, 1, r.script(step, isBad), extension)
	c.add(1, "bad", "bad@elsewhere.example")
	c.after(time.Second)
	c.add(3, "reader", "")
	if sent, _, last := c.after(10 * time.Second); sent != 3 {
		t.Errorf("%d of 3 good mails were sent: %v", sent, last)
	}
	if _, charged, last := c.after(2 * time.Minute); charged != 1 {
		t.Errorf("the bad mail was not charged: %v", last)
	}
}

func deadAddressesFailAtOnce(t *testing.T, r documentedReply, step, extension string) {
	c := startCampaign(t, 1, r.script(step, func(now mailtest.Turn) bool { return isBad(now) || step == "MAIL" }), extension)
	c.add(20, "bad", "")
	if _, charged, last := c.after(time.Second); charged != 20 {
		t.Errorf("%d of 20 were charged: %v", charged, last)
	}
}

const unexplained = "554 5.7.1 looks like spam"

func refusingBad(reply string) func(mailtest.Turn) string {
	return documentedReply{text: reply}.script(".", isBad)
}

// quota returns a script that takes so many mails in each period, and gives a reply to the others at a step.
// It also gives that reply to the addresses that begin with bad.
func quota(step, reply string, mails int, period time.Duration) func(mailtest.Turn) string {
	var mu sync.Mutex
	var opened time.Time
	taken := 0
	return func(now mailtest.Turn) string {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(opened) >= period {
			opened, taken = time.Now(), 0
		}
		if now.Verb == step && (taken >= mails || isBad(now)) {
			return reply
		}
		if now.Verb == "." {
			taken++
		}
		return ""
	}
}

func TestRefusalsThatAnAcceptedMailHasOvertakenProveNothing(t *testing.T) {
	for name, overtaken := range map[string]bool{"overtaken": true, "in a row": false} {
		m := mailerFor(t, "localhost:25")
		b := m.breakers.of(heddle.Info{}, "")
		m.history.accepted("good", "good@b.c", "", time.Now())
		b.accepted(time.Now())
		r := rejection{reply: "554 spam", at: time.Now()}
		if overtaken {
			r.at = r.at.Add(-time.Hour)
		}
		var tripped, inARow bool
		for _, job := range []string{"a", "b", "c"} {
			tripped, _ = b.rejected(job, r.at)
			inARow = m.history.rejected(job, r, tripped)
		}
		if tripped == overtaken || inARow == overtaken || m.history.isLimit(r.reply) == overtaken {
			t.Errorf("%s: tripped %v, in a row %v", name, tripped, inARow)
		}
	}
}
