package seat

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/network/reach"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// Whatever a firewall blocks, the seat moves at most once, and only to a replica that is better placed.
func TestFirewallPatterns(t *testing.T) {
	for _, c := range []struct {
		name     string
		replicas string // single-letter names; "a" is the initial leader
		blocked  string // "ba" means that b cannot call a
		workers  string // the replicas that workers call
		dead     string
		want     string // the replicas that may lead at the end
	}{
		{name: "leader closed", replicas: "abc", blocked: "ba ca", workers: "a", want: "bc"},
		{name: "two closed", replicas: "abc", blocked: "ba ca ab cb", workers: "abc", want: "c"},
		{name: "all closed", replicas: "abc", blocked: "ba ca ab cb ac bc", workers: "abc", want: "a"},
		{name: "follower cannot call out", replicas: "abc", blocked: "ba bc", workers: "abc", want: "a"},
		{name: "leader closed and one dead", replicas: "abc", blocked: "ba", dead: "c", workers: "a", want: "b"},
		{name: "leader isolated", replicas: "abc", blocked: "ba ca ab ac", workers: "abc", want: "bc"},
		{name: "leader isolated with all workers", replicas: "abc", blocked: "ba ca ab ac", workers: "a", want: "a"},
		{name: "leader of two closed", replicas: "ab", blocked: "ba", workers: "a", want: "b"},
		{name: "both of two closed", replicas: "ab", blocked: "ba ab", workers: "ab", want: "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			server := open(t, enginetest.Database(t))
			var live []*replica
			for name := range strings.SplitSeq(c.replicas, "") {
				r := join(t, server, name, nil)
				r.workers = strings.Contains(c.workers, name)
				for to := range strings.SplitSeq(c.replicas, "") {
					r.cut[to] = strings.Contains(c.blocked, name+to) || to == c.dead
				}
				if name != c.dead {
					live = append(live, r)
				}
			}
			exec(t, server, `UPDATE replicas SET seen_at = now() - interval '11 s' WHERE name = '`+c.dead+`'`)
			first := live[0]
			first.poll()
			first.begins()
			if err := first.readReplicas(t.Context()); err != nil {
				t.Fatal(err)
			}
			for range 3 * (reach.Rounds + 1) {
				for _, r := range live {
					r.poll()
					r.probeLeader()
					r.refreshReplicas()
				}
			}
			first.poll()
			wantTerm := int64(2)
			if c.want == "a" {
				wantTerm = 1
			}
			if seen := first.lastSeen; seen.term != wantTerm || !strings.Contains(c.want, seen.holder) {
				t.Errorf("%s leads in term %d, want one of %q in term %d", seen.holder, seen.term, c.want, wantTerm)
			}
		})
	}
}

// leaderAndFollower returns two replicas that know each other, and both have workers.
func leaderAndFollower(t *testing.T) (a, b *replica) {
	t.Helper()
	server := open(t, enginetest.Database(t))
	b, a = join(t, server, "b", nil), join(t, server, "a", nil)
	a.workers, b.workers = true, true
	a.poll()
	a.begins()
	a.poll()
	b.poll()
	b.refreshReplicas()
	return a, b
}

func TestHealedPartitionKeepsLeader(t *testing.T) {
	a, b := leaderAndFollower(t)
	b.cut["a"] = true
	for range reach.Rounds {
		b.probeLeader()
	}
	reaches := b.cfg.Reaches
	b.cfg.Reaches = func(context.Context, string) error {
		b.cfg.Reaches, b.cut["a"] = reaches, false
		a.probeLeader()
		return errors.New("sent before the repair")
	}
	b.probeLeader()
	b.poll()
	if b.leads() {
		t.Error("b has taken the seat from a leader that it can call")
	}
}

func TestUnknownProbeKeepsCount(t *testing.T) {
	a, b := leaderAndFollower(t)
	b.cut["a"] = true
	for range reach.Rounds - 1 {
		b.probeLeader()
	}
	b.probe("a", nil) // has no result for a, like a probe that failed late
	a.probeLeader()
	b.probeLeader()
	b.poll()
	if !b.leads() {
		t.Error("b has not taken the seat")
	}
}

func TestLeaderLearnsItsReachability(t *testing.T) {
	a, b := leaderAndFollower(t)
	start := time.Now()
	check := func(when string, since time.Time, wantKnown, wantMissed bool) {
		t.Helper()
		if isKnown, missedAt := a.Reachability(since); isKnown != wantKnown || missedAt.IsZero() == wantMissed {
			t.Errorf("%s: known %t, missed at %v", when, isKnown, missedAt)
		}
	}
	a.probeLeader()
	check("before any probe", time.Now(), false, false)
	check("b is dead or runs 0.7.0", start.Add(-missDelay), true, false)
	b.probeLeader()
	check("after a probe", start, true, false)
	check("the probe is too old", time.Now(), false, false)

	clear(a.replicas.probedAt) // as after probeValidity
	b.cut["a"] = true
	b.probeLeader()
	b.refreshReplicas()
	a.probeLeader()
	check("b misses a", start.Add(-missDelay), true, true)
}

func TestReplicasThatNeverHadContactProtectNoSession(t *testing.T) {
	a, b := leaderAndFollower(t)
	a.cut["b"], b.cut["a"] = true, true
	b.probeLeader()
	b.refreshReplicas()
	a.probeLeader()
	if isKnown, missedAt := a.Reachability(time.Now().Add(-time.Hour)); !isKnown || !missedAt.IsZero() {
		t.Errorf("known %t, missed at %v", isKnown, missedAt)
	}
}
