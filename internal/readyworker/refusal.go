package readyworker

import (
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/compose"
)

// step is a part of the dialogue with a mail server.
type step int

const (
	connecting  step = iota // up to the login
	loggingIn               // AUTH
	atSender                // MAIL FROM
	atRecipient             // RCPT TO
	atContent               // DATA, and the mail up to its final dot
	afterDot                // the server may have the mail
)

// setback is an error in the dialogue: an answer of the server, or the lack of one.
type setback struct {
	step step
	err  error
}

func (s *setback) Error() string {
	if errors.Is(s.err, io.EOF) || errors.Is(s.err, io.ErrUnexpectedEOF) {
		return "it has closed the connection"
	}
	return said(s.err)
}

func (s *setback) Unwrap() error { return s.err }

// unknown reports whether the server may have taken the mail.
func (s *setback) unknown() bool { return s.step == afterDot && code(s.err) < 400 }

// stale reports whether a connection that has been used before may itself be the cause. Servers
// end those that were idle, have carried many mails, or whose token has expired.
func (s *setback) stale() bool {
	n := code(s.err)
	return !s.unknown() && (s.step == atSender || n == 0 || n == 421 || n < 500 && status(s.err) == "4.2")
}

// Providers agree on few codes, so their words count too. A status is an enhanced status code
// (RFC 3463) without its first digit.
var (
	enhancedCode = regexp.MustCompile(`^[45]\.(\d{1,3}\.\d{1,3})\b`)
	echoed       = regexp.MustCompile(`\S+@\S+`) // an address says nothing about the cause

	// mailStatus is about an address or its mailbox, or about the size or the content of one mail.
	mailStatus = regexp.MustCompile(`^(1\.([1-46]|10)|2\.[1-4]|3\.4|5\.3|6\.\d+)$`)
	mailWords  = regexp.MustCompile(`mailbox|too (big|large)|size|invalidrecipient|too many recipients`)

	// accountCodes: the service closes, a login is needed or is refused, or the server throttles.
	accountCodes = []int{421, 432, 454, 530, 534, 535, 538}
	// accountStatus: Gmail's quota, the server is full or takes no mail, logins (RFC 4954), and
	// Microsoft's quotas and blocked senders.
	accountStatus = regexp.MustCompile(`^(4\.5|3\.[12]|7\.(8|9|11|12|14|57|139)|1\.90|7\.(23[2-6]|50[1-3]|70[058]|750))$`)
	accountWords  = regexp.MustCompile(`(sending|send|daily|hourly|monthly|message|messages|relay|submission|outbound) ?(quota|limit)|rate.?limit|sending rate|throttl|` +
		`too many (messages|e?-?mails|connections|logins)|too much mail|credits|bad outbound sender|outboundspam|storedrv\.submission.*quota|` +
		`(sending|your account|sender account) (is |has been |was )?(temporarily )?(suspended|paused|disabled|blocked|locked)|` +
		`authentication (is )?required|not authenticated|client host rejected`)

	senderStatus = regexp.MustCompile(`^(1\.[078]|7\.(27|60))$`)
	senderWords  = regexp.MustCompile(`sender address|sender (verify|identity)|from address|sendasdenied`)
	relayWords   = regexp.MustCompile(`relay(ing)? (access )?(denied|not permitted|not allowed)|unable to relay`)
)

// sending is what the worker knows beside an answer.
type sending struct {
	usualSender bool // the mail is from the addresses in the worker's flags
	proven      bool // the server has accepted a mail from this worker before
}

// concernsAccount reports whether other mails would meet the same setback.
func (s *setback) concernsAccount(known sending) bool {
	n, status := code(s.err), status(s.err)
	words := echoed.ReplaceAllString(strings.ToLower(said(s.err)), "")
	switch {
	case s.step <= loggingIn:
		return true
	case n < 400:
		return s.step == atSender
	case relayWords.MatchString(words): // a server may relay to some domains only
		return !known.proven
	case slices.Contains(accountCodes, n):
		return true
	case mailStatus.MatchString(status) && !strings.Contains(words, "storedrv.submission"):
		return s.step == atSender && known.usualSender && !mailWords.MatchString(words)
	case accountStatus.MatchString(status), accountWords.MatchString(words):
		return true
	case senderWords.MatchString(words), s.step == atSender && (n == 501 || n == 553 || senderStatus.MatchString(status) || strings.Contains(words, "sender")):
		return known.usualSender
	case s.step == atSender:
		return true
	}
	// Microsoft answers so when it stops an account.
	return s.step == afterDot && n == 554 && status == "2.0" && !mailWords.MatchString(words)
}

// code is the server's answer in an error, 0 if there is none.
func code(err error) int {
	if answer, ok := errors.AsType[*textproto.Error](err); ok {
		return answer.Code
	}
	return 0
}

func status(err error) string {
	if answer, ok := errors.AsType[*textproto.Error](err); ok {
		if found := enhancedCode.FindStringSubmatch(answer.Msg); found != nil {
			return found[1]
		}
	}
	return ""
}

// said is the text of an error. An answer is as the server wrote it, in one line.
func said(err error) string {
	if answer, ok := err.(*textproto.Error); ok { //nolint:errorlint // what wraps an answer has more to say
		return fmt.Sprintf("%d %s", answer.Code, compose.OneLine(answer.Msg))
	}
	return err.Error()
}
