package sdkmail

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// limitedRate takes 14 mails a second. If smooth, it gains room for one after the other, else for all each second.
func limitedRate(step, reply string, smooth bool) func(mailtest.Turn) string {
	var mu sync.Mutex
	left, last := 14.0, time.Now()
	return func(now mailtest.Turn) string {
		if now.Verb == "." {
			<-time.After(100 * time.Millisecond)
		}
		if now.Verb != step {
			return ""
		}
		mu.Lock()
		defer mu.Unlock()
		if smooth {
			left = min(14, left+14*time.Since(last).Seconds())
		} else if last.Unix() != time.Now().Unix() {
			left = 14
		}
		last = time.Now()
		if left < 1 {
			return reply
		}
		left--
		return ""
	}
}

// threeAtOnce takes three mails at once, in half a second each.
func threeAtOnce(reply string) func(mailtest.Turn) string {
	places := make(chan struct{}, 3)
	return func(now mailtest.Turn) string {
		if now.Verb != "." {
			return ""
		}
		select {
		case places <- struct{}{}:
			<-time.After(500 * time.Millisecond)
			<-places
			return ""
		default:
			return reply
		}
	}
}

const tooFast, tooMany = "454 Throttling failure: Maximum sending rate exceeded.", "432 4.3.2 Concurrent connections limit exceeded."

func TestPaceRecovers(t *testing.T) {
	for _, reply := range []string{tooFast, tooMany} {
		synctest.Test(t, func(t *testing.T) {
			limited, lifted := threeAtOnce(reply), atomic.Bool{}
			c := startCampaign(t, 1, func(now mailtest.Turn) string {
				if !lifted.Load() {
					return limited(now)
				}
				if now.Verb == "." {
					<-time.After(2 * time.Second)
				}
				return ""
			})
			c.add(3000, "reader", "")
			c.after(20 * time.Second)
			lifted.Store(true)
			before, _, _ := c.after(2 * time.Minute)
			if sent, _, _ := c.after(10 * time.Second); sent-before < 4*32 {
				t.Errorf("%s: 32 slots have sent %d mails in five turns", reply, sent-before)
			}
		})
	}
}

// Somebody who unsubscribes while their mail waits in the worker does not get it.
func TestCancelledWhileWaiting(t *testing.T) {
	for name, block := range map[string]func(*pool) (unblock func()){
		"for a connection": func(p *pool) func() {
			s, _, _ := p.free(applicant{})
			return func() { p.leave(s) }
		},
		"for the pace": func(p *pool) func() {
			p.slowDown(&seat{began: time.Now()}, false)
			return func() {}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := startCampaign(t, 1, mailtest.At("", ""))
			m := c.workers[0]
			unblock := block(m.pool)
			ctx, cancel := context.WithCancelCause(t.Context())
			var waiting sync.WaitGroup
			for range 3 {
				waiting.Go(func() { _, _ = m.Send(ctx, hello) })
			}
			synctest.Wait()
			cancel(heddle.ErrCancelled)
			unblock()
			waiting.Wait()
			c.after(time.Minute)
			if c.server.Count("MAIL") > 0 {
				t.Errorf("%s: %v", name, c.server.Seen())
			}
		})
	}
}
