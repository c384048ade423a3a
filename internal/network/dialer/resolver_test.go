package dialer

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowLookupsServeCallersWithShortTimeLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newResolver(nil)
		for _, step := range []struct {
			name   string
			takes  time.Duration
			result string
			err    error
			want   string // empty for an error
		}{
			{name: "the first caller gives up", takes: 5 * time.Second, result: "first"},
			{name: "the next one gets its result", takes: 5 * time.Second, result: "second", want: "first"},
			{name: "a slow lookup updates the address", takes: 5 * time.Second, result: "second", want: "second"},
			{name: "a quick lookup counts at once", result: "third", want: "third"},
			{name: "the name servers fail", err: &net.DNSError{IsTemporary: true}, want: "third"},
			{name: "the name is deleted", err: &net.DNSError{IsNotFound: true}},
			{name: "its address is forgotten", err: &net.DNSError{IsTemporary: true}},
		} {
			r.ask = func(string) ([]string, error) {
				time.Sleep(step.takes)
				if step.err != nil {
					return nil, step.err
				}
				return []string{step.result}, nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			ips, err := r.lookupHost(ctx, "engine")
			cancel()
			if strings.Join(ips, " ") != step.want || (err != nil) != (step.want == "") {
				t.Errorf("%s: got %v and %v, want %q", step.name, ips, err, step.want)
			}
			<-r.latest["engine"].done
		}
	})
}
