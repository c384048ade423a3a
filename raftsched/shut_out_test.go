package raftsched

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/network/reach"
)

// The sleeps in this file only move the fake clock of synctest.

// readiness stands for the probes of a load balancer.
type readiness struct{ lastFailed atomic.Int64 }

func (r *readiness) configure(c *Config) {
	c.LastUnready = func() time.Time { return time.Unix(0, r.lastFailed.Load()) }
}

// failFor fails a probe every five seconds, and calls meanwhile after each.
func (r *readiness) failFor(d time.Duration, meanwhile func()) {
	const interval = 5 * time.Second
	for range d / interval {
		time.Sleep(interval)
		r.lastFailed.Store(time.Now().UnixNano())
		meanwhile()
	}
}

func TestAWorkerThatIsShutOutIsNotLost(t *testing.T) {
	var probes readiness
	bubble(t, probes.configure, func(t *testing.T, w *world) {
		quick, slow, dead := w.worker("quick"), w.worker("slow"), w.worker("dead")
		probes.failFor(2*maxShutOut, func() {})

		// That one worker returns first, and gets a job, says nothing about the others.
		w.submit(1)
		quick.poll(1, time.Second)
		time.Sleep(w.cfg.SessionTTL * 3 / 2)
		slow.mustBeat()

		time.Sleep(w.cfg.SessionTTL)
		if _, err := dead.beat(); !errors.Is(err, ErrUnknownSession) {
			t.Errorf("more than two TTLs after the last failed probe: %v", err)
		}
	})
}

func TestADeadWorkerIsLostIfOthersGetJobsFromAnUnreadyLeader(t *testing.T) {
	var probes readiness
	bubble(t, probes.configure, func(t *testing.T, w *world) {
		direct, late, dead := w.worker("direct"), w.worker("late"), w.worker("dead")
		var job int32
		work := func() {
			job++
			w.submit(job)
			direct.poll(1, time.Second)
		}
		probes.failFor(maxShutOut-time.Minute, work)
		late.mustBeat()
		probes.failFor(2*time.Minute, work)
		late.mustBeat()
		if _, err := dead.beat(); !errors.Is(err, ErrUnknownSession) {
			t.Errorf("after 16 minutes: %v", err)
		}
	})
}

func TestReachabilityDelaysExpiryForALimitedTime(t *testing.T) {
	for name, reachability := range map[string]func(time.Time) (bool, time.Time){
		"unknown": func(time.Time) (bool, time.Time) { return false, time.Time{} },
		"missed":  func(time.Time) (bool, time.Time) { return true, time.Now() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(c *Config) { c.Reachability = reachability }, func(t *testing.T, w *world) {
				late, dead := w.worker("late"), w.worker("dead")
				time.Sleep(reach.MaxProtection)
				late.mustBeat()
				time.Sleep(2 * w.cfg.SessionTTL)
				if _, err := dead.beat(); !errors.Is(err, ErrUnknownSession) {
					t.Errorf("after the limit: %v", err)
				}
			})
		})
	}
}
