package resource

import (
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Unlimited as the running jobs or the rate of a limit lifts that of a wider one.
const Unlimited = -1

const (
	// maxMatch is the longest name there is, and a star.
	maxMatch = len(Tenant) + maxName + 1
	// MaxPer is the longest time of a rate, and of a closing other than the pause of a series.
	MaxPer = 31 * 24 * time.Hour
)

// Limit is a rule as people write it. Zero: it does not set that field.
type Limit struct {
	Match         string
	Running, Rate int64
	Per           time.Duration
	Smooth        bool
	Weight        float64
}

// Check returns a *Fault if there can be no such rule.
func (l *Limit) Check() error {
	if err := CheckMatch(l.Match); err != nil {
		return err
	}
	if err := count("running", l.Running); err != nil {
		return err
	}
	if err := l.checkRate(); err != nil {
		return err
	}
	switch {
	case l.Weight == 0:
	case !(l.Weight >= 0.01 && l.Weight <= 100):
		return &Fault{"weight", fmt.Sprintf("%v is not between 0.01 and 100; the default is 1", l.Weight)}
	case !strings.HasPrefix(l.Match, Key) && !strings.HasPrefix(l.Match, Tenant):
		return &Fault{"weight", fmt.Sprintf(`%v is set, but only keys and tenants have weights; start the match pattern %q with "key/" or "tenant/", or remove weight`, l.Weight, l.Match)}
	}
	if l.Running == 0 && l.Rate == 0 && l.Weight == 0 {
		return &Fault{"running", fmt.Sprintf("is not set, and neither are \"rate\" and \"weight\", so nothing would be limited; set one of the three, or delete the limit %q", l.Match)}
	}
	return nil
}

func count(field string, n int64) error {
	switch {
	case n < Unlimited:
		return &Fault{field, fmt.Sprintf("%d is not a number of jobs; set 1 or more, or -1 for unlimited", n)}
	case n > math.MaxInt32:
		return &Fault{field, fmt.Sprintf("%d is over the limit of %d; set -1 for unlimited", n, math.MaxInt32)}
	}
	return nil
}

func (l *Limit) checkRate() error {
	if err := count("rate", l.Rate); err != nil {
		return err
	}
	switch {
	case l.Rate > 0 && l.Per == 0:
		return &Fault{"per", fmt.Sprintf("is not set; set the period in which %d jobs may start, such as a minute", l.Rate)}
	case l.Rate <= 0 && l.Per != 0:
		return &Fault{"rate", fmt.Sprintf("is not set; set how many jobs may start in %v, or remove the \"per\" field", l.Per)}
	case l.Rate <= 0 && l.Smooth:
		return &Fault{"smooth", "is set without a rate; set the \"rate\" and \"per\" fields as well"}
	case l.Rate > 0 && (l.Per < time.Second || l.Per > MaxPer):
		return &Fault{"per", fmt.Sprintf("%v is not between 1s and 744h (31 days)", l.Per)}
	}
	return nil
}

// CheckMatch returns a *Fault if no rule can match so.
func CheckMatch(match string) error {
	if problem := mismatched(match); problem != "" {
		return &Fault{"match", problem}
	}
	return nil
}

func mismatched(match string) string {
	switch star := strings.IndexByte(match, '*'); {
	case match == "":
		return `is empty; name a resource, such as "smtp/gmail.com", or a prefix, such as "smtp/*"`
	case len(match) > maxMatch:
		return fmt.Sprintf("%d bytes are over the limit of %d", len(match), maxMatch)
	case !utf8.ValidString(match):
		return fmt.Sprintf("%q is not valid UTF-8", match)
	case strings.ContainsFunc(match, unicode.IsControl):
		return fmt.Sprintf(`%q has a control character; end the pattern with "*" before that character`, match)
	case star >= 0 && star < len(match)-1:
		return fmt.Sprintf(`%q has a "*" that is not its last character; use %q, or name one resource`, match, match[:star+1])
	}
	return ""
}

// CheckName returns a *Fault if nothing that jobs use can have this name.
func CheckName(name string) error {
	problem := mismatched(name)
	if problem == "" && strings.HasSuffix(name, "*") {
		problem = fmt.Sprintf("%q matches more than one resource; name a single one, without the * wildcard", name)
	}
	if problem != "" {
		return &Fault{"resource", problem}
	}
	return nil
}
