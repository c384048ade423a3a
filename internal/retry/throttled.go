package retry

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// A job that was turned away so often, and for so long, fails: nothing says that it will ever
// get through. Both must hold, since a provider with a daily quota may well turn a job
// away on two days, between which it only waited for its turn.
const (
	ThrottledTimes = 5
	throttledFor   = 24 * time.Hour
)

// Throttled says whether a job fails that a resource has turned away so often since its last
// attempt that counted, the last time with an error, and with which error then.
func Throttled(resource string, times int, since, now time.Time, last string) (failure string, fails bool) {
	if times < ThrottledTimes || now.Sub(since) < throttledFor {
		return "", false
	}
	return fmt.Sprintf("%s has turned the job away %d times since %s; find out why, then retry the job. The last time: %s",
		resource, times, since.UTC().Format("2006-01-02 15:04:05 UTC"), last), true
}

// MailsHeld is in the error of a mail that the ready-made worker puts off. Such a mail counts as
// turned away, even if it was only snoozed because the server had refused another one.
const MailsHeld = "mails are held back until "

// MailKind is the kind of the ready-made worker's mails. With a slash, it begins the names of their providers.
const MailKind = "smtp"

// HeldBack begins the error that a waiting job shows if its last attempt was turned away.
const HeldBack = "held back: "

var howLong = regexp.MustCompile(`^(?:(?:snoozed|.*? is throttled) for [\w.µ]+(?:: |$))?(?:` + MailsHeld + `\S+ UTC: )?`)

// Reason returns the first line of the error of an attempt that was turned away, without the
// words that say for how long. It is empty if the handler gave no reason.
func Reason(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return howLong.ReplaceAllString(line, "")
}
