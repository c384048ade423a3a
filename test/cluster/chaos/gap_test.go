package chaos

import (
	"context"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

var kills = flag.Int("chaos.kills", 0, "how often TestLeaderKilled kills the leader, and TestRestartInTurn restarts the nodes; 0: once or twice")

// The promised lengths of the pauses, and what a test puts up with on a machine
// that does other things too.
const (
	killMedian   = time.Second
	killMost     = 2 * time.Second
	restartMost  = 500 * time.Millisecond
	deployMedian = time.Second
	cutMost      = 4 * time.Second
	patience     = 20 * time.Second
)

// times is how often a fault is repeated.
func times() int {
	if *kills > 0 {
		return *kills
	}
	return rounds.Of(1, 2)
}

// long is called by tests that run if somebody has asked for so many faults, or for
// all tests.
func long(t *testing.T) {
	t.Helper()
	if *kills == 0 {
		rounds.Long(t)
	}
}

// pauseOf measures the longest time without a start from before a fault until
// jobs run again.
func (w *World) pauseOf(t *testing.T, fault func() error) time.Duration {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := w.AwaitStarts(ctx, 50); err != nil {
		t.Fatal(err)
	}
	since := oracle.Now()
	if err := fault(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Cluster.AwaitLeader(ctx, nil); err != nil {
		t.Fatal(err)
	}
	if err := w.AwaitStarts(ctx, 50); err != nil {
		t.Fatal(err)
	}
	return w.Longest(since)
}

// tell the pauses, and which is in the middle and which the longest.
func tell(t *testing.T, faults string, pauses []time.Duration) (median, most time.Duration) {
	t.Helper()
	slices.Sort(pauses)
	median, most = pauses[len(pauses)/2], pauses[len(pauses)-1]
	t.Logf("%d %s: pauses of %v in the median, %v at most: %v", len(pauses), faults, median, most, pauses)
	return median, most
}

// The leader is killed (-9) under load, again and again: another one takes over
// within the promised time, and nothing is lost, run twice or charged.
func TestLeaderKilled(t *testing.T) {
	long(t) // TestSchedulesWhileLeadersDie is the small round
	w := newWorld(t, func(s *Setup) { s.Pause = 50 * time.Millisecond })
	var pauses []time.Duration
	for range times() {
		n, err := w.Cluster.AwaitLeader(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		pauses = append(pauses, w.pauseOf(t, func() error { w.killNode(n); return nil }))
		if err := w.revive(n); err != nil {
			t.Fatal(err)
		}
		if err := w.Cluster.AwaitMember(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	median, most := tell(t, "kills", pauses)
	if median >= rounds.Most(killMedian, patience) || most >= rounds.Most(killMost, patience) {
		t.Errorf("no job started for %v in the median, %v at most", median, most)
	}
	if v := w.judge(t, 2*time.Minute); v.Losses != 0 {
		t.Errorf("%d attempts were charged", v.Losses)
	}
}

// The nodes are ended in order and started again, one after the other: work
// goes on almost without a pause.
func TestRestartInTurn(t *testing.T) {
	long(t)
	w := newWorld(t, func(s *Setup) { s.Pause = 50 * time.Millisecond })
	var pauses []time.Duration
	for range times() {
		for _, n := range w.Cluster.Nodes {
			pauses = append(pauses, w.pauseOf(t, func() error { return w.restart(t.Context(), n) }))
		}
	}
	if _, most := tell(t, "restarts", pauses); most >= rounds.Most(restartMost, patience) {
		t.Errorf("no job started for %v", most)
	}
	v := w.judge(t, 2*time.Minute)
	if v.Losses != 0 {
		t.Errorf("%d attempts were charged", v.Losses)
	}
	w.judgeInShares(t, v)
}

// A deploy replaces all engines that find each other, one after the other: work hardly
// pauses.
func TestDeployOfReplicas(t *testing.T) {
	long(t)
	w := newWorld(t, func(s *Setup) { s.Discover, s.Pause = true, 50*time.Millisecond })
	var pauses []time.Duration
	for range times() {
		pauses = append(pauses, w.pauseOf(t, func() error {
			for _, n := range w.Cluster.Nodes {
				if err := w.restart(t.Context(), n); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	if median, _ := tell(t, "deploys", pauses); median >= rounds.Most(deployMedian, patience) {
		t.Errorf("no job started for %v in the median", median)
	}
	if v := w.judge(t, 2*time.Minute); v.Losses != 0 {
		t.Errorf("%d attempts were charged", v.Losses)
	}
}

// The leader is cut off Postgres alone, and silently: its statements get neither
// an answer nor an error, while it leads and hears the others. One of them, whom
// Postgres answers, leads soon.
func TestLeaderCutOffPostgres(t *testing.T) {
	long(t)
	w := newWorld(t, func(s *Setup) { s.Pause = 50 * time.Millisecond })
	var pauses []time.Duration
	for range times() {
		n, err := w.Cluster.AwaitLeader(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		cut := func(r rig.Rule) {
			w.Net.Set(n.ID, rig.PostgresName, r)
			w.Net.Set(rig.PostgresName, n.ID, r)
		}
		pauses = append(pauses, w.pauseOf(t, func() error {
			w.Fault("cut off postgres", n.ID)
			cut(rig.Rule{Cut: true})
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			_, err := w.Cluster.AwaitLeader(ctx, n)
			return err
		}))
		cut(rig.Rule{})
		w.Healed("cut off postgres", n.ID)
		if _, err := w.Cluster.AwaitWell(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	if _, most := tell(t, "cuts", pauses); most >= rounds.Most(cutMost, patience) {
		t.Errorf("no job started for %v", most)
	}
	if v := w.judge(t, 2*time.Minute); v.Losses != 0 {
		t.Errorf("%d attempts were charged", v.Losses)
	}
}

// judgeInShares: the verdict is the same when the journals are longer than
// memory and are read in parts.
func (w *World) judgeInShares(t *testing.T, whole *oracle.Verdict) {
	t.Helper()
	c, err := w.Case()
	if err != nil {
		t.Fatal(err)
	}
	c.Share = int64(times()) * 512 << 10 // a dozen parts: the logs grow with the kills
	v, err := oracle.Judge(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	if v.String() != whole.String() {
		t.Errorf("read in parts: %v; at once: %v", v, whole)
	}
}
