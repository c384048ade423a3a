package sdkmail

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// campaign is a queue of mails and workers with their default settings. Its server is reached through pipes, so that it
// can run in the simulated time of synctest.
type campaign struct {
	server  *mailtest.Scripted
	workers []*Mailer
	queue   chan queuedMail
	ctx     context.Context

	mu       sync.Mutex
	jobs     int
	verdicts map[string]int // of the mails that have ended or have used up an attempt
	lastErr  error
}

type queuedMail struct {
	job heddle.Info
	Message
}

func startCampaign(t *testing.T, workers int, answer func(mailtest.Turn) string, extensions ...string) *campaign {
	ctx, stop := context.WithCancel(context.Background())
	c := &campaign{server: mailtest.NewScripted(), queue: make(chan queuedMail, 100_000), ctx: ctx, verdicts: map[string]int{}}
	c.workers = mailersOverPipes(t, c.server, workers, answer, extensions...)
	var running sync.WaitGroup
	for range 32 {
		for _, m := range c.workers {
			running.Go(func() { c.work(m) })
		}
	}
	t.Cleanup(func() { stop(); running.Wait() })
	return c
}

// mailersOverPipes returns n mailers that log in to the server without using the network.
func mailersOverPipes(t *testing.T, server *mailtest.Scripted, n int, answer func(mailtest.Turn) string, extensions ...string) []*Mailer {
	var mailers []*Mailer
	var serving sync.WaitGroup
	var connections atomic.Int64
	t.Cleanup(serving.Wait)
	for range n {
		m := mailerFor(t, "localhost:587")
		m.cfg.User, m.cfg.Password = "shop", "secret"
		m.dial = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			serving.Go(func() {
				server.Serve(far, int(connections.Add(1)), func(now mailtest.Turn) string {
					<-time.After(time.Millisecond)
					return answer(now)
				}, extensions)
			})
			return near, nil
		}
		mailers = append(mailers, m)
	}
	return mailers
}

// add queues mails of one workflow to so many people, whose addresses begin with name.
func (c *campaign) add(n int, name, from string) {
	for range n {
		c.jobs++
		to := fmt.Sprintf("%s%d@example.org", name, c.jobs)
		c.queue <- queuedMail{heddle.Info{WorkflowID: name, Node: c.jobs}, Message{From: from, To: []string{to}, Text: "t"}}
	}
}

func (c *campaign) work(m *Mailer) {
	for {
		select {
		case <-c.ctx.Done():
			return
		case next := <-c.queue:
			_, err := m.sendFor(c.ctx, next.job, next.Message)
			c.mu.Lock()
			if h := heldBack(err); h != nil {
				time.AfterFunc(max(h.left(), time.Second), func() { c.queue <- next })
			} else if uncounted(err) {
				c.queue <- next
			} else {
				c.verdicts[verdict(err)]++
			}
			if err != nil {
				c.lastErr = err
			}
			c.mu.Unlock()
		}
	}
}

// after lets time pass, and returns how many mails were sent by then, how many were charged, and the last error.
func (c *campaign) after(d time.Duration) (sent, charged int, last error) {
	<-time.After(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.verdicts["sent"], c.verdicts["failed"] + c.verdicts["retried"], c.lastErr
}
