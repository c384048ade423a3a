package resource

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestCheckLimit(t *testing.T) {
	for _, c := range []struct {
		limit Limit
		want  string // of the error; empty: none
	}{
		{Limit{Match: "smtp/gmail.com", Running: 20}, ""},
		{Limit{Match: "*", Running: Unlimited}, ""},
		{Limit{Match: "key/*", Weight: 0.01}, ""},
		{Limit{Match: "tenant/" + strings.Repeat("x", 200), Running: 1, Weight: 100}, ""},
		{Limit{Match: "smtp/*", Rate: 100, Per: time.Minute, Smooth: true}, ""},
		{Limit{Match: "smtp/*", Rate: Unlimited}, ""},
		{Limit{Match: "", Running: 1}, "match: is empty"},
		{Limit{Match: "smtp/*.com", Running: 1}, `match: "smtp/*.com" has a "*" that is not its last character; use "smtp/*"`},
		{Limit{Match: "a\n", Running: 1}, "has a control character"},
		{Limit{Match: "a\xff", Running: 1}, "is not valid UTF-8"},
		{Limit{Match: strings.Repeat("x", 209), Running: 1}, "209 bytes are over the limit of 208"},
		{Limit{Match: "smtp", Running: -2}, "running: -2 is not a number of jobs"},
		{Limit{Match: "smtp", Running: 1 << 40}, "running: 1099511627776 is over the limit"},
		{Limit{Match: "smtp"}, "running: is not set, and neither are \"rate\" and \"weight\""},
		{Limit{Match: "smtp", Weight: 2}, "weight: 2 is set, but only keys and tenants have weights"},
		{Limit{Match: "key/a", Weight: 101}, "weight: 101 is not between 0.01 and 100"},
		{Limit{Match: "key/a", Weight: math.NaN()}, "weight: NaN is not between 0.01 and 100"},
		{Limit{Match: "smtp", Rate: 5}, "per: is not set; set the period in which 5 jobs may start"},
		{Limit{Match: "smtp", Per: time.Hour}, "rate: is not set; set how many jobs may start in 1h0m0s"},
		{Limit{Match: "smtp", Rate: 5, Per: time.Millisecond}, "per: 1ms is not between 1s and 744h"},
		{Limit{Match: "smtp", Running: 5, Smooth: true}, "smooth: is set without a rate"},
	} {
		err := c.limit.Check()
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: %v, want %q", c.limit, err, c.want)
		}
	}
}
