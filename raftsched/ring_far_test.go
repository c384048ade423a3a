package raftsched

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// distance is how far a ring's nodes are from each other and from the database.
type distance struct {
	timings   Timings
	ttl       time.Duration // of sessions
	way       time.Duration // that a packet takes between nodes
	call      time.Duration // that a call takes beside Raft, over a new connection
	statement time.Duration // that the database takes to answer
	connect   time.Duration // the same, over a new connection
	pace      int           // faults and waits last so many times longer
}

var (
	// near as in one data centre. The TTL is short, that sessions are lost now and
	// then.
	near = distance{timings: lanTimings, ttl: 3 * time.Second, way: 200 * time.Microsecond, pace: 1}
	// far as the wan profile allows: a round trip takes 150 ms, and there are four
	// of them in a call with TLS, eight in a new connection to Postgres with TLS and
	// a password.
	far = distance{
		timings: wanTimings, ttl: 12 * time.Second, way: 75 * time.Millisecond, call: 600 * time.Millisecond,
		statement: 150 * time.Millisecond, connect: 1200 * time.Millisecond, pace: 5,
	}
)

// paced is d at the ring's pace.
func (r *ring) paced(d time.Duration) time.Duration { return time.Duration(r.away.pace) * d }

// threeFar runs a test in a bubble with three nodes that are far apart.
func threeFar(t *testing.T, f func(t *testing.T, r *ring)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := newRingOver(t, 3, 1, far)
		defer r.close()
		r.lead()
		f(t, r)
	})
}

// TestFarApart: with the timings for it, nodes far apart keep their leader while
// nothing happens to it, and while statements take long, and they miss one that
// dies, or that the database does not answer.
func TestFarApart(t *testing.T) {
	t.Run("steady", func(t *testing.T) {
		threeFar(t, func(t *testing.T, r *ring) {
			leader := r.lead()
			node, p := leader.now()
			before := node.Status()
			k := leader.at().worker("p0")
			stop := k.polling()
			beat := func() {
				for range 10 {
					time.Sleep(2 * time.Second)
					k.mustBeat()
				}
			}
			beat()
			p.mu.Lock()
			if p.asked != 0 {
				t.Errorf("asked %d times whether it answers, while it did", p.asked)
			}
			p.slow = 2 * far.timings.Silence
			p.mu.Unlock()
			beat()
			p.mu.Lock()
			asked, breaks := p.asked, p.breaks
			p.slow = far.statement
			p.mu.Unlock()
			stop()
			if after := node.Status(); after.Term != before.Term || after.Epoch != before.Epoch || !node.Ready() || after.Trouble != "" {
				t.Errorf("term %d and epoch %d before, %d and %d after, %q", before.Term, before.Epoch, after.Term, after.Epoch, after.Trouble)
			}
			if asked == 0 || breaks != 0 {
				t.Errorf("asked %d times whether it answers, broken off %d times", asked, breaks)
			}
		})
	})
	t.Run("silent", func(t *testing.T) {
		threeFar(t, func(t *testing.T, r *ring) {
			old := r.lead()
			stop := old.at().worker("p0").polling()
			_, p := old.now()
			begun := time.Now()
			p.setDatabase(silent)
			next := r.lead(old)
			stop()
			most := far.timings.Silence + far.timings.Answer + 10*far.statement + 2*far.timings.Heartbeat + takeoverPatience
			if d := time.Since(begun); d > most {
				t.Errorf("another leader after %v, more than %v", d, most)
			}
			t.Logf("another leader after %v", time.Since(begun))
			if node, _ := next.now(); !node.Ready() {
				t.Error("it does not stay")
			}
			p.setDatabase(replies)
		})
	})
	t.Run("killed", func(t *testing.T) {
		threeFar(t, func(t *testing.T, r *ring) {
			for range 5 {
				old := r.lead()
				begun := time.Now()
				old.crash()
				r.lead(old)
				// Until it is missed, until a candidate has its votes, if two stand
				// for election at once a second time, and the takeover.
				if d, most := time.Since(begun), 6*far.timings.Heartbeat+20*far.statement; d > most {
					t.Errorf("another leader after %v, more than %v", d, most)
				}
				t.Logf("another leader after %v", time.Since(begun))
				old.start()
				r.await(30*time.Second, "it is back", func() bool {
					node, _ := old.now()
					_, known := node.LeaderHint()
					return known
				})
			}
		})
	})
	t.Run("handed over", func(t *testing.T) {
		threeFar(t, func(t *testing.T, r *ring) {
			for range 3 {
				old := r.lead()
				node, _ := old.now()
				ctx, cancel := context.WithTimeout(t.Context(), handOverTimeout)
				to, err := node.Transfer(ctx, "")
				cancel()
				if err != nil {
					t.Fatalf("handed over: %v", err)
				}
				begun := time.Now()
				if next := r.lead(old); next.id != to {
					t.Errorf("%q leads after a handover to %q", next.id, to)
				}
				if d, most := time.Since(begun), far.timings.Heartbeat+20*far.statement; d > most {
					t.Errorf("it dispatches after %v, more than %v", d, most)
				}
			}
		})
	})
}
