package rpc

import (
	"context"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/heddle-io/heddle/internal/protocol/header"
)

func TestNextPrefersAddressesThatAreKnownToWork(t *testing.T) {
	for name, c := range map[string]struct {
		responded string
		failure   error
		want      string
	}{
		"silent addresses get one try each":  {failure: context.DeadlineExceeded, want: "proxy a proxy b proxy proxy"},
		"one that has responded comes first": {responded: "http://b", failure: context.DeadlineExceeded, want: "proxy b a proxy b proxy"},
		"refusals cost no time":              {failure: syscall.ECONNREFUSED, want: "proxy a b proxy a b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			engines := NewEngines([]string{"http://proxy"}, func(addr string) *Engine { return &Engine{Addr: addr} })
			engines.LearnMembers(http.Header{header.Members: {"http://a,http://b"}})
			if c.responded != "" {
				engines.ByAddress(c.responded).NoteReached()
			}
			var tried []string
			for e := engines.Current.Load(); len(tried) < 6; e = engines.Next(e) {
				tried = append(tried, strings.TrimPrefix(e.Addr, "http://"))
				engines.AvoidUnreached(e, c.failure)
			}
			if got := strings.Join(tried, " "); got != c.want {
				t.Errorf("%s: tried %s, want %s", name, got, c.want)
			}
		})
	}
}
