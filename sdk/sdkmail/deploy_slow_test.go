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
	calls := 0
	emailJob.Handle(f.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
		calls++
		return f.workers[calls%workers].Send(ctx, msg)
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
