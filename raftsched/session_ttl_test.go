package raftsched

import (
	"errors"
	"testing"
	"time"
)

// A session keeps its own TTL before its first heartbeat, after one, and under a new leader. Other sessions do not get it.
func TestSessionWithItsOwnTTL(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		ttl := 4 * w.cfg.SessionTTL
		session, _, err := w.node.OpenSession(t.Context(), Worker{Name: "slow", TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		slow, usual := &worker{w: w, session: session}, w.worker("usual")
		for i := range 3 {
			if i == 2 {
				w.restart()
			}
			time.Sleep(ttl - 5*time.Second) // the sleeps only move the fake clock of synctest
			if commands, err := slow.beat(); err != nil || commands.TTL != ttl {
				t.Fatalf("heartbeat %d: the TTL is %v: %v", i, commands.TTL, err)
			}
			if _, err := usual.beat(); !errors.Is(err, ErrUnknownSession) {
				t.Errorf("the session with the usual TTL: %v", err)
			}
		}
		time.Sleep(ttl + time.Second)
		if _, err := slow.beat(); !errors.Is(err, ErrUnknownSession) {
			t.Errorf("after its own TTL: %v", err)
		}
	})
}

// The time in which a lost worker was silent must not make its attempts look long.
func TestLostAttemptHasTheSilenceOfItsWorker(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		k := w.worker("p1")
		w.submit(1)
		k.poll(1, time.Second)
		time.Sleep(w.cfg.SessionTTL / 2) // only moves the fake clock of synctest
		heardAt := time.Now()
		k.mustBeat()
		ends := <-w.ends
		if want := time.Since(heardAt); len(ends) != 1 || ends[0].Reason != EndLost || (ends[0].Silence-want).Abs() > time.Second {
			t.Errorf("%+v, want a silence of %v", ends, want)
		}
	})
}
