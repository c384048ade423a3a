package sdkmail

import (
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/email"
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

// Providers agree on few codes, so their words give a first guess. A status is an enhanced status code
// (RFC 3463) without its first digit.
var (
	enhancedCode   = regexp.MustCompile(`^[45]\.(\d{1,3}\.\d{1,3})\b`)
	echoed         = regexp.MustCompile(`\S+@\S+`) // an address says nothing about the cause
	addressInReply = regexp.MustCompile(`[^\s<>()\[\]",;:/]+@[\w.-]*\w`)

	// mailStatus is about an address or its mailbox, or about the size or the content of one mail.
	mailStatus = regexp.MustCompile(`^(1\.([1-46]|10)|2\.[1-4]|3\.4|5\.3|6\.\d+)$`)
	mailWords  = regexp.MustCompile(`too (big|large)|message (is )?too long|size|invalidrecipient`)

	// mailboxWords say what is wrong with a mailbox. "Mailbox unavailable" does not: RFC 5321 suggests it for every 450
	// and 550, and some servers use it for their sending limit.
	mailboxWords = regexp.MustCompile(`mailbox\W+(is |has been |was )?(full|(over )?quota|not found|does not exist|unknown|disabled|inactive)|(no such|unknown|invalid) mailbox`)
	// malformedWords are those of Amazon SES, which checks the syntax of addresses only after the message.
	malformedWords = regexp.MustCompile(`transaction failed: (invalid (domain name|(email )?address)|illegal (email )?address|missing (final|domain|local name)|` +
		`(domain|local address) (contains|starts with|ends with))`)
	// laterWords may mean a limit of the account, even beside mailWords.
	laterWords = regexp.MustCompile(`try (again )?later`)

	// accountCodes: the service closes, a login is needed or is refused, or the server throttles.
	accountCodes = []int{421, 432, 454, 530, 534, 535, 538}
	// accountStatus: Gmail's quota, the server is full or takes no mail, logins (RFC 4954), and
	// Microsoft's quotas and blocked senders.
	accountStatus = regexp.MustCompile(`^(4\.5|3\.[12]|7\.(8|9|11|12|14|57|139)|1\.90|7\.(23[2-6]|50[1-3]|70[058]|750))$`)
	accountWords  = regexp.MustCompile(`(sending|send|daily|hourly|monthly|message|messages|relay|submission|outbound) ?(quota|limit)|rate.?limit|sending rate|throttl|` +
		`too many (messages|e?-?mails|connections|logins|recipients from)|too much mail|limited to \d+ messages ?(/|per) ?(hour|day)|credits|bad outbound sender|outboundspam|storedrv\.submission.*quota|` +
		`(sending|your account|sender account) (is |has been |was )?(temporarily )?(suspended|paused|disabled|blocked|locked)|` +
		`max (emails|defers and failures) per hour|limit of \d+ rcpts per (\d+ )?(hour|day)|outgoing mail from .*suspended|` +
		`auth(entication)? (is )?required|not authenticated|client host rejected|unusual sending activity`)
	// quotaWords do not say whether the quota is the account's or the recipient's.
	quotaWords = regexp.MustCompile(`policy rejection\W+quota exceeded|only \d+ messages per (hour|day)`)

	// countdownWords say when a refusal will end, so it is not for good.
	countdownWords = regexp.MustCompile(`\bin \d+ seconds`)

	crowdWords  = regexp.MustCompile(`concurrent|simultaneous|too many connections|thread limit`)
	senderWords = regexp.MustCompile(`sender address|sender (verify|identity)|from address|sendasdenied|relaying disallowed as|verify your domain|` +
		`sender domain not verified|not authori[sz]ed to send from`)
	relayWords = regexp.MustCompile(`relay(ing)? (access )?(denied|not permitted|not allowed|disallowed)|unable to relay`)
)

// sending is what the worker knows beside an answer.
type sending struct {
	sender, recipient string // of the mail; the first recipient
	toSeveral         bool   // the email has more than one recipient
	proven            bool   // the server has accepted a mail from this worker before
	disproved         string // the essence of a reply that has turned out to be about this mail
}

// blame is whom a setback concerns.
type blame int

const (
	unclear blame = iota
	theMail
	theAccount // or the server
)

// blames returns whom a setback concerns, going by its step, its codes and its words.
func (s *setback) blames(known sending) blame {
	n, status, words := code(s.err), status(s.err), s.words()
	// Google gives 4.2.1 both for a busy recipient and for a busy account. 5.3 means too many recipients.
	isAboutMail := mailStatus.MatchString(status) && !strings.Contains(words, "storedrv.submission") && (n >= 500 || status != "2.1") &&
		(known.toSeveral || status != "5.3")
	isTooLarge := mailWords.MatchString(words) || known.toSeveral && strings.Contains(words, "too many recipients")
	switch {
	case s.step <= loggingIn, n < 400 && s.step == atSender:
		return theAccount
	case n < 400:
		return theMail
	case s.step == atRecipient && s.essence(known.sender) == known.disproved: // the other recipients can have the mail
		return unclear
	case relayWords.MatchString(words) && s.step != atSender: // a server may relay to some domains only
		return unclear
	case slices.Contains(accountCodes, n):
		return theAccount
	case isAboutMail && (s.step != atSender || mailWords.MatchString(words)):
		return theMail
	case status == "2.1" && s.step == atRecipient:
		return unclear
	case accountStatus.MatchString(status), accountWords.MatchString(words), s.crowded():
		return theAccount
	case s.step == atSender, senderWords.MatchString(words): // other campaigns may have other senders
		return unclear
	case email.NoSuchRecipient.MatchString(words), mailboxWords.MatchString(words), isTooLarge && n >= 500 && !laterWords.MatchString(words):
		return theMail
	case n >= 500 && malformedWords.MatchString(words) && !s.names(known.sender):
		return theMail
	case s.step > atRecipient && s.names(known.recipient) && !s.names(known.sender):
		return theMail
	}
	return unclear
}

// postponesAll reports whether an unclear reply to one recipient postpones the whole email, although others are accepted.
// A server that needs a login to relay still accepts its own domain, and a quota may run out between two recipients.
func (s *setback) postponesAll(known sending) bool {
	words := s.words()
	mayNeedLogin := relayWords.MatchString(words) && (!known.proven || senderWords.MatchString(words))
	mayBeQuota := known.toSeveral && quotaWords.MatchString(words) && s.blames(known) == unclear
	return (mayNeedLogin || mayBeQuota) && s.essence(known.sender) != known.disproved
}

// words returns the reply in lower case, without the addresses that it repeats.
func (s *setback) words() string { return echoed.ReplaceAllString(strings.ToLower(said(s.err)), "") }

func (s *setback) names(address string) bool {
	return slices.Contains(addressInReply.FindAllString(strings.ToLower(said(s.err)), -1), strings.ToLower(address))
}

// essence returns what replies with one cause have in common: the step, the codes, and the words without ids, times
// and recipients. The sender is part of it if the reply names it.
func (s *setback) essence(sender string) string {
	words := slices.DeleteFunc(strings.Fields(s.words()), func(word string) bool { return strings.ContainsAny(word, "0123456789") })
	if s.names(sender) {
		words = append(words, sender)
	}
	return fmt.Sprintln(s.step, code(s.err), status(s.err), words)
}

// crowded reports whether the server asks for fewer connections.
func (s *setback) crowded() bool { return code(s.err)/100 == 4 && crowdWords.MatchString(s.words()) }

// outOfCredits reports whether the server defers the login because a quota is used up, as SendGrid does.
func (s *setback) outOfCredits() bool {
	return s.step == loggingIn && code(s.err)/100 == 4 && strings.Contains(s.words(), "credits")
}

// mayBeQuota reports whether a setback that concerns the account may end when a quota renews. A lost connection and
// a demand for credentials do not.
func (s *setback) mayBeQuota() bool { return code(s.err) >= 400 && code(s.err)/10 != 53 }

// aboutSender reports whether the server seems to refuse the sender for good.
func (s *setback) aboutSender() bool {
	words := s.words()
	isOtherwiseExplained := slices.Contains(accountCodes, code(s.err)) || accountStatus.MatchString(status(s.err)) ||
		accountWords.MatchString(words) || strings.Contains(words, "quota") || quotaWords.MatchString(words)
	return code(s.err) >= 500 && !isOtherwiseExplained && (s.step == atSender || senderWords.MatchString(words))
}

// firstHold is how long mails wait at first. It is brief unless the reply says that the account is refused for good.
func (s *setback) firstHold(known sending) time.Duration {
	if code(s.err) >= 500 && s.blames(known) == theAccount && !countdownWords.MatchString(s.words()) {
		return holdRefused
	}
	return holdBrief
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
		return fmt.Sprintf("%d %s", answer.Code, email.OneLine(answer.Msg))
	}
	return err.Error()
}
