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
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// fleet has workers that take turns with the jobs of an engine. Unlike in a campaign, steps are stored, and the engine
// fails a job that is throttled for a day.
type fleet struct {
	*sdktest.Engine
	*campaign
	runs []*sdktest.Run
}

func startFleet(t *testing.T, workers int, answer func(mailtest.Turn) string) *fleet {
	f := &fleet{Engine: sdktest.New(t), campaign: startCampaign(t, workers, answer)}
	calls, created := 0, time.Now()
	emailJob.Handle(f.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
		calls++
		job := heddle.JobInfo(ctx)
		job.CreatedAt = created // on the mailer's clock
		return f.workers[calls%workers].sendFor(ctx, job, msg)
	})
	return f
}

func (f *fleet) submit(n int, name string) {
	for i := range n {
		f.runs = append(f.runs, f.Submit(emailJob.Job(Message{To: []string{fmt.Sprintf("%s%d@b.c", name, i)}, Text: "t"})))
	}
}

// deploy makes all workers forget what they have learned.
func (f *fleet) deploy() {
	for _, m := range f.workers {
		m.history = newHistory()
		clear(m.breakers.all)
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

func TestDeploysFailNoEmailBehindAnUnrecognizedQuota(t *testing.T) {
	for _, c := range []struct{ period, deployEvery time.Duration }{
		{time.Hour, time.Hour}, {time.Hour, 31 * time.Minute}, {time.Hour, 6 * time.Hour}, {24 * time.Hour, 12 * time.Hour}, {24 * time.Hour, 23 * time.Hour},
	} {
		for _, workers := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				f := startFleet(t, workers, quota(".", "550 no", 10, c.period))
				f.submit(41, "reader")
				var sent, failed int
				for range 6 * c.period / c.deployEvery {
					sent, failed = f.pass(c.deployEvery, "")
					f.deploy()
				}
				if sent != 41 {
					t.Errorf("%v, deploys every %v, %d workers: %d sent, %d failed", c.period, c.deployEvery, workers, sent, failed)
				}
			})
		}
	}
}

// Without other email from the same sender, the reply may be a quota that the previous worker has used up.
func TestARejectedCampaignFailsAfterADayDespiteDeploys(t *testing.T) {
	for resetsFrom, want := range map[string]int{"shop@example.com": 300, "help@example.com": 0, "": 0} {
		synctest.Test(t, func(t *testing.T) {
			f := startFleet(t, 1, refusingBad(unexplained))
			f.submit(300, "bad")
			if _, failed := f.pass(23*time.Hour, resetsFrom); failed > want/2 {
				t.Errorf("resets from %q: %d failed on the first day", resetsFrom, failed)
			}
			f.deploy()
			if _, failed := f.pass(90*time.Minute, resetsFrom); failed != want {
				t.Errorf("resets from %q: %d failed, want %d", resetsFrom, failed, want)
			}
			if _, failed := f.pass(23*time.Hour, resetsFrom); failed != 300 {
				t.Errorf("resets from %q: %d failed a day after the deploy", resetsFrom, failed)
			}
		})
	}
}

// A single accepted email proves nothing, because it may have taken the only place that a rolling quota has freed.
func TestTrailingRejectionsFailWhileOtherEmailIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 1, refusingBad("554 Transaction failed"))
		f.submit(20, "reader")
		f.submit(4, "bad")
		f.pass(3*time.Hour, "")
		f.pass(time.Minute, "shop@example.com")
		if sent, failed := f.pass(2*time.Hour, ""); sent != 20 || failed != 0 {
			t.Errorf("after one reset: %d sent, %d failed", sent, failed)
		}
		if _, failed := f.pass(2*time.Hour, "shop@example.com"); failed != 4 {
			t.Errorf("after a stream of resets: %d failed", failed)
		}
	})
}

func TestALoneRejectionFailsAfterADayDespiteDeploys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 1, refusingBad(unexplained))
		f.submit(1, "bad")
		f.pass(13*time.Hour, "")
		f.deploy()
		if _, failed := f.pass(12*time.Hour, ""); failed != 1 {
			t.Error("the email still waits")
		}
	})
}
