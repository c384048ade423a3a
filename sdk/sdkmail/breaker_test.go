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
