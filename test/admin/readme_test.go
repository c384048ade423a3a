package admin

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// history writes statistics for the hour before now, as a day's work leaves them:
// waves of mails, some of which are tried again, and fewer of everything else.
func (s *site) history() {
	s.t.Helper()
	now := time.Now().Truncate(time.Minute) // the next one may begin meanwhile
	for _, r := range []struct {
		kind               string
		pace, again, waits float64 // jobs a minute, share that is retried, seconds that they wait
	}{{"mail.send", 5200, 0.012, 0.4}, {"letter.render", 140, 0, 0.1}, {"report.write", 260, 0.004, 2}, {"card.charge", 900, 0.03, 0.2}} {
		for back := range 59 {
			wave := 1 + 0.45*math.Sin(float64(back)/6) + 0.2*math.Sin(float64(back)/1.7)
			jobs := r.pace * wave
			again := jobs * r.again
			if back > 18 && back < 25 { // something was down
				again *= 14
			}
			_, err := s.db.Exec(s.t.Context(), `
				insert into heddle.stats_minutely (minute, route, succeeded, retried, run_us, wait_us)
				select $2, id, $3, $4, $5, $6 from heddle.routes where kind = $1 limit 1
				on conflict (minute, route) do update set succeeded = excluded.succeeded, retried = excluded.retried, run_us = excluded.run_us, wait_us = excluded.wait_us`, // the engine may have written a minute itself
				r.kind, now.Add(-time.Duration(back+1)*time.Minute), int64(jobs), int64(again), int64(jobs*70e3), int64(jobs*r.waits*1e6))
			if err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

// takes is how long a job of the number takes, that a picture of it shows
// something: 20 to 180 ms.
func takes(n int) time.Duration {
	return time.Duration(20+(n*7919)%160) * time.Millisecond
}

// The pictures of the README: an engine in the midst of its work. They are
// written beside the others, as readme-*.png, and are copied into docs by hand.
func TestReadmePictures(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := s.crew("mailer-1", 24)
	gate := make(chan struct{})
	work := func(kind string, n int) error {
		<-time.After(takes(n))
		switch {
		case kind == "mail.send" && n%31 == 3:
			return errRefused
		case kind == "mail.send" && n%47 == 1:
			return fmt.Errorf("451 mailbox %d is busy, try again", n)
		case kind == "card.charge" && n%9 == 5:
			return fmt.Errorf("card declined: insufficient funds")
		}
		return nil
	}
	c.ways(work)
	done := s.submit(campaign(400, 20))
	for n := range 40 {
		s.submit(charge.Job(n))
	}
	s.ended(done, heddle.Succeeded)
	await.Until(t, "the charges have ended", func() bool {
		return s.count(`select count(*) from heddle.jobs`) == 0
	})
	s.submit(render.Job("the evening edition", heddle.JobOptions{RunAt: time.Now().Add(time.Hour)}))
	for n := range 12 {
		s.submit(render.Job(fmt.Sprint("page ", n), heddle.JobOptions{Queue: "print"}))
	}
	if _, err := s.db.Exec(t.Context(), `update heddle.jobs set run_at = now() - interval '47 seconds' where run_at < now()`); err != nil {
		t.Fatal(err)
	}
	c.ways(func(kind string, n int) error {
		if kind == "mail.send" && n > 140 {
			<-gate
		}
		return work(kind, n)
	})
	t.Cleanup(func() { close(gate) })
	s.submit(campaign(400, 20))
	await.Until(t, "the campaign is under way", func() bool {
		return s.count(`select count(*) from heddle.finished_jobs f join heddle.workflows w on w.id = f.workflow_id where w.state = 1 and f.outcome = 1`) > 100
	})
	s.history()

	for name, at := range map[string]struct {
		path string
		look look
		sees []string
	}{
		"overview": {"/?span=hour", look{width: 1440, height: 990, scale: 1}, []string{"mean wait", "print", "spring campaign", "card declined"}},
		"workflow": {"/workflows/" + done.ID(), look{width: 1440, height: 800, scale: 1}, []string{"spring campaign", "Live", "mail.send"}},
		"timeline": {"/workflows/" + done.ID() + "?view=timeline", look{width: 1440, height: 640, scale: 1}, []string{"Live", "mail.send"}},
	} {
		p := open(t, s.url, at.path, at.look)
		p.sees(at.sees...)
		p.settled()
		p.screenshot("readme-"+name, smallPNG)
		if i, err := os.Stat(filepath.Join(screenshots(), "readme-"+name+".png")); err != nil || i.Size() > 200_000 {
			t.Errorf("the picture %s: %v, %v, must be at most 200 kB", name, i, err)
		}
		p.close()
	}
}
