package postfix_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
	"github.com/heddle-io/heddle/test/harness"
)

var (
	// With one attempt, any reply that counts against a good email fails it.
	options = heddle.JobOptions{Uses: []string{"smtp/shop"}, Retry: &heddle.Retry{Attempts: 1}}
	offer   = heddle.NewKind[sdkmail.Message, sdkmail.Receipt]("offer", options)
	reset   = heddle.NewKind[sdkmail.Message, sdkmail.Receipt]("reset", options)
)

// shop is an engine and a worker that sends through Postfix.
type shop struct {
	server
	t       *testing.T
	ctx     context.Context
	client  *heddle.Client
	live    heddlev1connect.LiveServiceClient
	sending atomic.Int64 // calls of Send that have not returned
	sent    atomic.Int64
}

func openShop(t *testing.T, setting string) *shop {
	s := &shop{server: startPostfix(t, setting), t: t}
	e, _ := harness.NewEngine(t, nil)
	s.client, s.live = harness.InProcessClient(t, e), heddlev1connect.NewLiveServiceClient(e.HTTPClient(), "http://"+e.Addr())
	mailer := must(sdkmail.New(sdkmail.Config{
		Addr: s.addr, CAFile: s.dir + "/cert.pem", User: "shop", Password: "secret", From: "news@shop.test",
		MailsPerConnection: 5, // so that the limits on connections and logins are reached
	}))
	send := func(ctx context.Context, msg sdkmail.Message) (sdkmail.Receipt, error) {
		s.sending.Add(1)
		defer s.sending.Add(-1)
		receipt, err := mailer.Send(ctx, msg)
		s.sent.Add(int64(receipt.Recipients))
		return receipt, err
	}
	worker := heddle.NewWorker(s.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	offer.Handle(worker, send)
	reset.Handle(worker, send)
	ctx, stop := context.WithTimeout(t.Context(), await.Patience)
	s.ctx = ctx
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	t.Cleanup(func() { stop(); running.Wait(); mailer.Close() })
	return s
}

func message(subject string, n int) sdkmail.Message {
	return sdkmail.Message{To: []string{fmt.Sprintf("%s%d@shop.test", subject, n)}, Subject: subject, Text: "Hello"}
}

func (s *shop) campaign(name string, size int) *heddle.Run {
	wf := heddle.NewWorkflow(name)
	offers := wf.Batch("offers")
	for n := range size {
		offers.Add(offer.Job(message(name, n), heddle.JobOptions{Key: name}))
	}
	return must(s.client.Submit(s.ctx, wf))
}

// sendResets sends password resets one after the other, and then waits for the campaigns to succeed.
func (s *shop) sendResets(count int, campaigns ...*heddle.Run) (slowest time.Duration) {
	for n := range count {
		began := time.Now()
		if _, err := reset.Call(s.ctx, s.client, message("reset", n)); err != nil {
			s.t.Fatal(err)
		}
		slowest = max(slowest, time.Since(began))
	}
	s.t.Logf("the slowest reset took %v", slowest)
	for _, run := range campaigns {
		if outcome, err := run.Wait(s.ctx); outcome != heddle.Succeeded {
			s.t.Fatal(outcome, err)
		}
	}
	return slowest
}

func (s *shop) awaitHeldCampaign() {
	await.Until(s.t, "a problem shows the server's words", func() bool {
		look := must(s.live.Look(s.ctx, connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}})))
		return slices.ContainsFunc(look.Msg.GetSight().GetOverview().GetProblems(), func(p *heddlev1.Problem) bool {
			if p.GetType() == heddlev1.ProblemType_PROBLEM_TYPE_CLOSED {
				s.t.Fatal(p)
			}
			return p.GetTitle() == "offer is held back" && strings.Contains(p.GetCause(), "550 5.7.1 message content rejected")
		})
	})
}

func TestARejectedCampaignHoldsNoOtherEmail(t *testing.T) {
	s := openShop(t, "")
	began := time.Now()
	s.campaign("spam", 300)
	good := s.campaign("spring", 300)
	s.awaitHeldCampaign()
	t.Logf("the problem appeared after %v", time.Since(began))
	if slowest := s.sendResets(100, good); slowest > 4*time.Second { // the shortest hold lasts five seconds
		t.Errorf("a reset took %v", slowest)
	}
	s.wantDelivered(t, 400)
	s.awaitHeldCampaign()
}

func TestRateLimitsFailNoEmail(t *testing.T) {
	for limit, value := range map[string]int{
		"message_rate": 30, "recipient_rate": 30, "connection_rate": 6, "new_tls_session_rate": 6, "auth_rate": 6, "connection_count": 2,
	} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			s := openShop(t, fmt.Sprintf("smtpd_client_%s_limit = %d", limit, value))
			s.campaign("spam", 20)
			s.sendResets(10, s.campaign("spring", 40), s.campaign("summer", 40))
			s.wantDelivered(t, 90)
			refusals := strings.Count(s.log(), "limit exceeded") + strings.Count(s.log(), "Refusing STARTTLS")
			t.Logf("Postfix applied the limit %d times", refusals)
			if refusals == 0 {
				t.Errorf("the limit was not reached:\n%s", s.log())
			}
		})
	}
}

func TestAPauseStopsEmailWithinTenSeconds(t *testing.T) {
	s := openShop(t, "smtpd_client_connection_count_limit = 1\nsmtpd_data_restrictions = sleep 1")
	run := s.campaign("spring", 200)
	await.Until(t, "the campaign is under way", func() bool { return s.sent.Load() >= 2 && s.sending.Load() > 50 })
	must(0, run.Pause(s.ctx))
	paused, before := time.Now(), s.sent.Load()
	await.Within(t, 10*time.Second, "no email is left in the mailer", func() bool { return s.sending.Load() == 0 })
	sent := s.sent.Load()
	t.Logf("%d emails were sent in the %v after the pause", sent-before, time.Since(paused))
	s.sendResets(10) // a further offer would take its turn between these
	s.wantDelivered(t, int(sent)+10)
}
