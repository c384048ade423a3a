//go:build slow

package sdkmail

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// fleet has workers that take turns with the jobs of an engine. Unlike in a campaign, steps are stored, and the engine
// fails a job that is throttled for a day.
type fleet struct {
	*sdktest.Engine
	*campaign
	runs    []*sdktest.Run
	options heddle.JobOptions
}

func startFleet(t *testing.T, workers int, answer func(mailtest.Turn) string) *fleet {
	f := &fleet{Engine: sdktest.New(t), campaign: startCampaign(t, workers, answer)}
	calls := 0
	emailJob.Handle(f.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
		calls++
		return f.workers[calls%workers].Send(ctx, msg)
	})
	return f
}

func (f *fleet) submit(n int, name string) {
	for i := range n {
		f.runs = append(f.runs, f.Submit(emailJob.Job(Message{To: []string{fmt.Sprintf("%s%d@b.c", name, i)}, Text: "t"}, f.options)))
	}
}

// deploy makes all workers forget what they have learned.
func (f *fleet) deploy() {
	for _, m := range f.workers {
		m.history = newHistory()
		clear(m.breakers.all)
		m.pool.change(func() { m.pool.hold = nil })
	}
}

// pass lets time pass, and counts the outcomes. Unless resetsFrom is empty, it sends a reset every ten minutes.
func (f *fleet) pass(d time.Duration, resetsFrom string) (sent, failed int) {
	for minute := range d / time.Minute {
		if resetsFrom != "" && minute%10 == 0 {
			_, _ = f.workers[0].Send(f.ctx, Message{From: resetsFrom, To: hello.To, Text: "t"})
		}
		<-time.After(time.Minute)
		f.Advance(time.Minute)
	}
	outcomes := map[heddle.Outcome]int{}
	for _, run := range f.runs {
		outcomes[run.Outcome("")]++
	}
	return outcomes[heddle.Succeeded], outcomes[heddle.Failed]
}

// A restarted worker recognizes the quota again if three of the remaining emails reach it.
func TestDeploysFailNoEmailBehindAnUnrecognizedQuota(t *testing.T) {
	for _, c := range []struct{ period, deployEvery time.Duration }{
		{time.Hour, time.Hour}, {time.Hour, 31 * time.Minute}, {time.Hour, 6 * time.Hour}, {24 * time.Hour, 12 * time.Hour}, {24 * time.Hour, 23 * time.Hour},
	} {
		for _, workers := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				f := startFleet(t, workers, quota(".", "550 no", 10, c.period))
				emails := 40 + 2*workers + 1
				f.submit(emails, "reader")
				var sent, failed int
				for range 6 * c.period / c.deployEvery {
					sent, failed = f.pass(c.deployEvery, "")
					f.deploy()
				}
				if sent != emails {
					t.Errorf("%v, deploys every %v, %d workers: %d sent, %d failed", c.period, c.deployEvery, workers, sent, failed)
				}
			})
		}
	}
}

// Other email does not shorten the day, because it may take the only places that a rolling quota frees.
func TestRejectionsInARowFailAfterADay(t *testing.T) {
	for _, c := range []struct {
		good, bad  int
		resetsFrom string
	}{{0, 300, ""}, {0, 300, "shop@example.com"}, {20, 4, ""}, {20, 4, "shop@example.com"}} {
		synctest.Test(t, func(t *testing.T) {
			f := startFleet(t, 1, refusingBad(unexplained))
			f.submit(c.good, "reader")
			f.submit(c.bad, "bad")
			if sent, failed := f.pass(23*time.Hour, c.resetsFrom); sent != c.good || failed != 0 {
				t.Errorf("%+v: %d sent and %d failed on the first day", c, sent, failed)
			}
			if _, failed := f.pass(90*time.Minute, c.resetsFrom); failed != c.bad {
				t.Errorf("%+v: %d failed after a day", c, failed)
			}
		})
	}
}

func TestALoneRejectionFailsWithinAnHourDespiteADeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 1, refusingBad(unexplained))
		f.submit(1, "bad")
		f.pass(15*time.Minute, "")
		f.deploy()
		if _, failed := f.pass(45*time.Minute, ""); failed != 1 {
			t.Error("the email still waits")
		}
	})
}

// passDays deploys every day, a few hours after a daily quota has been used up.
func (f *fleet) passDays(days int) (sent, failed int) {
	for range days {
		f.pass(5*time.Hour, "")
		f.deploy()
		sent, failed = f.pass(19*time.Hour, "")
	}
	return sent, failed
}

var dailyQuotas = []documentedReply{
	{text: "550 5.4.5 Daily user sending limit exceeded", steps: "."},
	{text: "454 Throttling failure: Daily message quota exceeded", steps: "."},
	{text: "451 Authentication failed: Maximum credits exceeded", steps: "AUTH MAIL"},
	{text: "550 no", steps: "."},
}

// dailyQuota returns a script that accepts so many emails a day.
func (r documentedReply) dailyQuota(emails int) func(mailtest.Turn) string {
	if r.steps == "." {
		return quota(".", r.text, emails, 24*time.Hour)
	}
	script := quota("MAIL", r.text, emails, 24*time.Hour)
	return func(now mailtest.Turn) string {
		if now.Verb == "AUTH" {
			now.Verb = "MAIL"
		}
		return script(now)
	}
}

// Few emails remain for the last day, so each of them is rejected often.
func TestAListThatNeedsThreeDaysOfQuotaLosesNoEmail(t *testing.T) {
	for _, r := range dailyQuotas {
		for _, uses := range [][]string{nil, {"smtp/shop"}} {
			for _, c := range []struct {
				emails, workers int
				deploys         bool
			}{{21, 1, false}, {25, 2, true}} {
				synctest.Test(t, func(t *testing.T) {
					f := startFleet(t, c.workers, r.dailyQuota(10))
					f.options.Uses = uses
					f.submit(c.emails, "reader")
					if c.deploys {
						f.passDays(2)
					} else {
						f.pass(48*time.Hour, "")
					}
					if sent, failed := f.pass(time.Hour, ""); sent != c.emails {
						t.Errorf("%s, uses %v, %+v: %d sent, %d failed", r.text, uses, c, sent, failed)
					}
				})
			}
		}
	}
}

func TestAQuotaThatTheWorkerSeesRenewedMayLastAWeek(t *testing.T) {
	for _, r := range dailyQuotas {
		synctest.Test(t, func(t *testing.T) {
			f := startFleet(t, 1, r.dailyQuota(2))
			f.options.Uses = []string{"smtp/shop"}
			f.submit(15, "reader")
			if sent, failed := f.pass(7*24*time.Hour+3*time.Hour, ""); sent != 15 {
				t.Errorf("%s: %d sent, %d failed", r.text, sent, failed)
			}
		})
	}
}

func TestRestartsEndAHoldAfterFiveDays(t *testing.T) {
	for _, reply := range []string{unexplained, "451 4.7.1 content deferred", "554 Your account has been suspended"} {
		synctest.Test(t, func(t *testing.T) {
			f := startFleet(t, 1, refusingBad(reply))
			f.options.Uses = []string{"smtp/shop"}
			f.submit(6, "bad")
			var failed int
			for range 10 {
				_, failed = f.pass(12*time.Hour-time.Minute, "")
				f.deploy()
			}
			if failed != 0 {
				t.Errorf("%s: %d failed within five days", reply, failed)
			}
			if _, failed := f.pass(time.Hour, ""); failed != 6 {
				t.Errorf("%s: %d failed after five days", reply, failed)
			}
		})
	}
}

// retriedJob is the backend of a job that an operator has retried. The backend of sdktest does not report that.
type retriedJob struct{ attempt.Backend }

func (b retriedJob) ReadSteps(ctx context.Context) (attempt.StoredSteps, error) {
	steps, err := b.Backend.ReadSteps(ctx)
	steps.Life = 1
	return steps, err
}

func TestARetryGivesAnEmailFiveMoreDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 1, refusingBad("554 Your account has been suspended"))
		f.submit(1, "bad")
		if _, failed := f.pass(longestRejection+time.Hour, ""); failed != 1 {
			t.Fatal("the email still waits")
		}
		f.deploy()
		emailJob.Handle(f.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
			a := attempt.From(ctx)
			a.Backend = retriedJob{a.Backend}
			return f.workers[0].Send(ctx, msg)
		})
		f.runs[0].Retry()
		if _, failed := f.pass(48*time.Hour, ""); failed != 0 {
			t.Errorf("the retried email has failed: %s", f.runs[0].Error(""))
		}
	})
}

// The engine runs one email at a time, so no email is accepted while a rejected one waits within its attempt.
func TestScatteredRejectionsHoldNoCampaignThatSendsOneEmailAtATime(t *testing.T) {
	for workers := 1; workers <= 3; workers++ {
		synctest.Test(t, func(t *testing.T) {
			f := startFleet(t, workers, refusingBad(unexplained))
			for i := range 12 {
				f.submit(10, fmt.Sprintf("reader%d.", i))
				f.submit(1, fmt.Sprintf("bad%d.", i))
			}
			f.submit(10, "reader")
			if sent, failed := f.pass(time.Hour, ""); sent != 130 || failed != 12 {
				t.Errorf("%d workers: %d sent, %d failed", workers, sent, failed)
			}
		})
	}
}
