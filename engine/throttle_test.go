//go:build slow

package engine

import (
	"context"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

func mailTo(provider string) *heddlev1.Submission {
	s := enginetest.Lone("mail", `"`+provider+`"`, nil)
	s.GetJob().Uses = []string{"smtp/" + provider}
	return s
}

// A data directory is lost, and the engine is started with Adopt. What started in long windows
// still counts; short ones begin with a pause.
func TestRateOutlivesTheLog(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	limitOf(t, c, &heddlev1.Limit{Match: "smtp/*", Rate: 2, Per: durationpb.New(time.Hour)})
	limitOf(t, c, &heddlev1.Limit{Match: "smtp/fast", Rate: 7, Per: durationpb.New(time.Minute)})
	begun := make(chan string, 9)
	work := func(c *enginetest.Client) {
		c.Work(9, map[string]enginetest.Handler{"mail": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			begun <- string(l.GetArgs())
			return enginetest.Succeed("1")
		}})
	}
	work(c)
	c.WantThrough(c.Put(mailTo("a"))[0], stateSucceeded) // an unfinished job would put the new cluster on hold
	await.Receive(t, "it begins", begun)
	for range 2 { // the second loss finds what the first one left
		if err := e.leader.SaveStarts(t.Context()); err != nil {
			t.Fatal(err)
		}
		config := e.cfg
		config.DataDir, config.Adopt = t.TempDir(), true
		e = restart(t, e, config)
		c = enginetest.Dial(t, e.Addr())
	}
	work(c)
	ids := c.Put(mailTo("a"), mailTo("a"))
	await.Receive(t, "it begins", begun)
	if text := enginetest.AwaitLimitReason(t, c, ids...); !strings.HasPrefix(text, `2 jobs that use smtp/a have started, and the limit "smtp/*" is 2 in 1h0m0s; `) {
		t.Errorf("explained: %s", text)
	}
	if text := enginetest.AwaitLimitReason(t, c, c.Put(mailTo("fast"))...); !strings.HasPrefix(text, `7 jobs that use smtp/fast have started, and its limit is 7 in 1m0s; `) {
		t.Errorf("explained: %s", text)
	}
	c.Put(mailTo("b")) // nobody has counted any
	if to := await.Receive(t, "it begins", begun); to != `"b"` {
		t.Errorf("a mail to %s has started", to)
	}
}

// limitOf puts a rule.
func limitOf(t *testing.T, c *enginetest.Client, l *heddlev1.Limit) {
	t.Helper()
	if _, err := c.Limits.Put(t.Context(), connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: l})); err != nil {
		t.Fatal(err)
	}
}
