package sdkmail

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestABreakerHoldsOnlyItsCampaign(t *testing.T) {
	inSeries := func(run, name string) heddle.Info {
		return heddle.Info{WorkflowID: run, Headers: map[string]string{series.Header: name}}
	}
	member, single := heddle.Info{WorkflowID: "a", Batch: 1}, heddle.Info{WorkflowID: "a", Lone: true}
	for name, c := range map[string]struct {
		rejected, next heddle.Info
		from, want     string
	}{
		"same run":         {member, heddle.Info{WorkflowID: "a", Batch: 2}, "", "held"},
		"other run":        {member, heddle.Info{WorkflowID: "b", Batch: 1}, "", "sent"},
		"alert of the run": {member, heddle.Info{WorkflowID: "a"}, "", "sent"},
		"same series":      {inSeries("a", "x"), inSeries("b", "x"), "", "held"},
		"other series":     {inSeries("a", "x"), inSeries("b", "y"), "", "sent"},
		"single jobs":      {single, heddle.Info{WorkflowID: "b", Lone: true}, "", "held"},
		"other kind":       {single, heddle.Info{WorkflowID: "b", Lone: true, Kind: "reset"}, "", "sent"},
		"other sender":     {single, heddle.Info{WorkflowID: "b", Lone: true}, "help@example.com", "sent"},
	} {
		for _, reply := range []string{unexplained, "554 Email address is not verified: shop@example.com", "553 Sender address rejected"} {
			synctest.Test(t, func(t *testing.T) {
				m := startCampaign(t, 1, refusingBad(reply)).workers[0]
				for i := range streakLength {
					_, _ = m.sendFor(t.Context(), c.rejected, Message{To: []string{fmt.Sprintf("bad%d@b.c", i)}, Text: "t"})
				}
				if _, err := m.sendFor(t.Context(), c.next, Message{From: c.from, To: hello.To, Text: "t"}); verdict(err) != c.want {
					t.Errorf("%s after %q: %v", name, reply, err)
				}
			})
		}
	}
}

// The server accepts one email a second. No job returns from the engine, as if the run were paused.
func TestEmailsDoNotQueueInTheMailer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, func(now mailtest.Turn) string {
			if now.Verb == "." {
				<-time.After(time.Second)
			}
			return ""
		})
		m := c.workers[0]
		m.pool.connections = 1
		results := make(chan error, 100)
		for node := range cap(results) {
			go func() {
				_, err := m.sendFor(t.Context(), heddle.Info{WorkflowID: "offers", Node: node}, hello)
				if err != nil && !uncounted(err) {
					t.Error(err)
				}
				results <- err
			}()
		}
		synctest.Wait()
		c.add(1, "reset", "")
		if sent, _, last := c.after(4 * time.Second); sent != 1 {
			t.Errorf("the reset has not overtaken the offers: %v", last)
		}
		c.after(3 * time.Second)
		if len(results) != cap(results) || c.server.Mails() != 5 {
			t.Errorf("%d calls have returned, and %d emails were sent", len(results), c.server.Mails())
		}
	})
}

// The job is not postponed, so a deploy cannot make the worker forget the rejection.
func TestAnIsolatedRejectionIsJudgedInItsFirstAttempt(t *testing.T) {
	for reply, want := range map[string]string{unexplained: "failed", "451 4.3.0 Error: queue file write error": "retried"} {
		for _, nextEmailIn := range []time.Duration{100 * time.Millisecond, 3 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				c := startCampaign(t, 1, refusingBad(reply))
				time.AfterFunc(nextEmailIn, func() { c.add(1, "reader", "") })
				_, err := c.workers[0].sendFor(t.Context(), heddle.Info{WorkflowID: "reader"}, Message{To: []string{"bad@b.c"}, Text: "t"})
				if verdict(err) != want {
					t.Errorf("%s, with the next email after %v: %v", reply, nextEmailIn, err)
				}
			})
		}
	}
}

// The bad email uses most of queueWait for its first turn.
func TestAnIsolatedRejectionIsJudgedInItsFirstAttemptBehindOtherEmails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := refusingBad(unexplained)
		c := startCampaign(t, 1, func(now mailtest.Turn) string {
			if now.Verb == "." {
				<-time.After(time.Second)
			}
			return refuse(now)
		})
		c.workers[0].pool.connections = 1
		c.add(3, "reader", "")
		synctest.Wait()
		time.AfterFunc(time.Second, func() { c.add(3, "reader", "") })
		_, err := c.workers[0].sendFor(t.Context(), heddle.Info{WorkflowID: "reader"}, Message{To: []string{"bad@b.c"}, Text: "t"})
		if verdict(err) != "failed" {
			t.Errorf("the attempt ended with: %v", err)
		}
	})
}

func TestEachWorkerProbesAHeldCampaignWithOneEmail(t *testing.T) {
	const probesPerHour = int(time.Hour / holdLongest)
	// Among several workers, an email that is new to a worker may follow a probe that is not.
	for workers, probesPerPause := range map[int]int{1: 1, 3: 2 * 3} {
		synctest.Test(t, func(t *testing.T) {
			c := startCampaign(t, workers, refusingBad("554 5.2.252 SendAsDenied"))
			c.add(20, "bad", "")
			c.after(time.Hour)
			before := c.server.Count(".")
			c.after(time.Hour)
			if probes := c.server.Count(".") - before; probes < probesPerHour || probes > probesPerPause*probesPerHour {
				t.Errorf("%d workers sent %d probes in an hour", workers, probes)
			}
		})
	}
}

func TestRepeatedRejectionsHoldNoNewEmailOfTheCampaign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, refusingBad(unexplained))
		c.add(4, "bad", "")
		c.after(2*time.Hour + 5*time.Minute)
		if _, err := c.workers[0].sendFor(t.Context(), heddle.Info{WorkflowID: "bad"}, hello); err != nil {
			t.Error(err)
		}
	})
}

// New emails pass the hold, so their acceptance does not make its reply a quota that has been lifted.
func TestBadEmailsFailAlthoughNewEmailsOfTheCampaignKeepPassing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCampaign(t, 1, refusingBad(unexplained))
		c.add(4, "bad", "")
		for range 3 * 48 {
			c.after(31 * time.Minute)
			if _, err := c.workers[0].sendFor(t.Context(), heddle.Info{WorkflowID: "bad"}, hello); err != nil {
				t.Fatal(err)
			}
		}
		if _, failed, last := c.after(0); failed != 4 {
			t.Errorf("%d of 4 bad emails have failed after three days: %v", failed, last)
		}
	})
}

// All emails get the reply at first, but only the bad ones keep getting it.
func TestABadAddressIsNotTheProbeEveryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lifted := time.Now().Add(time.Hour)
		c := startCampaign(t, 1, documentedReply{text: unexplained}.script(".", func(now mailtest.Turn) bool {
			return time.Now().Before(lifted) || now.To != "RCPT TO:<reader4@example.org>"
		}))
		c.add(4, "reader", "")
		if sent, _, last := c.after(time.Hour + 5*holdLongest); sent != 1 {
			t.Errorf("the good email still waits: %v", last)
		}
	})
}
