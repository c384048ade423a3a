package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
	"github.com/heddle-io/heddle/test/internal/wallclock"
)

var oldCommit = flag.String("chaos.from", harness.LastRelease, "the commit from which the engines and workers are upgraded")

const (
	// retention is the shortest that an engine accepts.
	retention = 48 * time.Hour
	// clockStep is less than a day, since an engine refuses an id that is older, and submissions are under way at each move.
	clockStep = 20 * time.Hour
	// movesUntilRetention is the number of moves after which a whole day is older than the retention.
	movesUntilRetention = 4
	// retentionDelay is a little more than a new leader waits before it runs retention.
	retentionDelay = 7 * time.Second
	// minLevelTime is the shortest run that has enough samples to tell growth from chance.
	minLevelTime = 20 * time.Minute
)

// The faults of the catalogue that TestEndurance draws, by the engines that they may kill.
var (
	killNoEngine = []string{"stop the leader", "stop a follower", "stop a worker", "kill -9 a worker", "end a worker in order", "kill -9 Postgres"}
	killLeader   = slices.Concat(killNoEngine, []string{"kill -9 the leader"})
	killFollower = slices.Concat(killNoEngine, []string{"kill -9 a follower"})
	keepReign    = []string{"kill -9 a follower", "stop a follower", "stop a worker", "kill -9 a worker", "end a worker in order"}
)

// TestEndurance runs a steady load of every feature on three engines, with faults, in four parts:
//
//  1. The engines and the workers are those of an earlier release.
//  2. The engines are upgraded one by one, and both releases lead in turn. Then the workers are, but one old worker stays to the end.
//  3. Days pass, so that retention runs. One engine, the veteran, is never killed.
//  4. The veteran leads without a break.
//
// Nothing may be lost or doubled. In a run of minLevelTime or more, nothing may keep growing in the last two parts.
// "make endurance" runs it for an hour.
func TestEndurance(t *testing.T) {
	lasting := time.Duration(*minutes * float64(time.Minute))
	if lasting == 0 {
		rounds.Long(t)
	} else if !harness.HasCommit(*oldCommit) { // a run that was asked for must not pass by being skipped
		t.Fatalf("the git history has no commit %q; correct FROM, or run git fetch --unshallow", *oldCommit)
	}
	e := newEndurance(t, lasting)
	shop := e.openShop(t, 1)
	stopCrews := e.startCrews(t, 1)
	billing := e.openBilling(t)

	e.hurtFor(lasting*7/100, func() []string { return slices.Concat(killLeader, killFollower) })
	e.hurtOnce([]string{"kill -9 the leader"})
	e.upgrade(lasting * 7 / 100)
	days := e.passDays(lasting * 50 / 100)
	reign := e.keepOneReign(lasting * 36 / 100)

	shop.close()
	stopCrews()
	billing.close(t)
	e.check(e.Settle(t.Context(), await.Patience))
	e.compareHashes(t)
	e.awaitFirstDayDropped()
	e.stopAll()
	e.archive.restore(t)

	history, err := e.Case()
	e.check(err)
	rig.Judge(t, history)
	e.checkFates(t, len(billing.schedules), e.killedLeaders)
	billing.audit(t)
	if shop.audit(t) == 0 || e.auditCrews(t) == 0 {
		t.Error("no flow has run")
	}
	for _, line := range e.Ended() {
		t.Log(line)
	}
	report := t.Logf
	if lasting >= minLevelTime {
		report = t.Errorf
	}
	judgeLevels(t, "while days pass", days, staysLevelOverDays, report)
	judgeLevels(t, "during one reign", reign, staysLevelInOneReign, report)
}

// endurance is the world of TestEndurance, with what the test has done to it.
type endurance struct {
	*World
	t       *testing.T
	rand    *rand.Rand
	client  *heddle.Client
	archive archive
	began   time.Time
	// veteran is the engine that is never killed once it has been upgraded.
	veteran *rig.Node
	// clockAhead is how far all clocks are ahead of the true time.
	clockAhead    time.Duration
	killedLeaders int
}

func newEndurance(t *testing.T, lasting time.Duration) *endurance {
	oldPrograms := harness.Release(t, *oldCommit)
	e := &endurance{t: t, rand: rand.New(rand.NewPCG(*seed, 4)), began: time.Now()}
	clock := filepath.Join(t.TempDir(), "clock")
	e.check(wallclock.Follow(clock))
	t.Setenv(wallclock.Env, clock)
	t.Setenv("GOGC", "100") // the slack of the heap goal assumes Go's default, which .ci/run raises
	t.Cleanup(func() { wallclock.Turn(0) })
	e.World = newWorld(t, func(s *Setup) {
		s.Old, s.Direct, s.Clock, s.Retention = oldPrograms, true, true, retention
		s.Pause, s.FlowPause, s.Start = 3*time.Second, 2*time.Second, 30*time.Second
		if lasting == 0 {
			s.Pause, s.FlowPause, s.Start = time.Second, 2*time.Second, 0
		}
	})
	e.archive = archive{e.Postgres}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: e.Cluster.URLs(), RetryFor: await.Patience})
	e.check(err)
	t.Cleanup(func() { client.Close() })
	e.client = client
	e.logf("seed %d, process %d, logs in %s", *seed, os.Getpid(), e.Dir)
	return e
}

func (e *endurance) check(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *endurance) logf(format string, args ...any) {
	e.t.Helper()
	e.t.Logf("%7s  %s", time.Since(e.began).Round(time.Second), fmt.Sprintf(format, args...))
}

// hurtFor lets a time pass, with a fault about every 20 seconds. It calls allowed for the names of the faults to draw from.
func (e *endurance) hurtFor(lasting time.Duration, allowed func() []string) {
	until := time.Now().Add(lasting)
	for time.Until(until) > 0 {
		e.hurtOnce(allowed())
		e.check(e.linger(e.t.Context(), min(upTo(5*time.Second, 25*time.Second)(e.rand), time.Until(until))))
	}
}

func (e *endurance) hurtOnce(names []string) {
	faults := slices.DeleteFunc(catalogue(e.Setup), func(f fault) bool { return !slices.Contains(names, f.name) })
	chosen := draw(e.rand, faults)
	line, err := e.hurt(e.t.Context(), e.rand, []fault{chosen})
	e.logf("%s", line)
	e.check(err)
	if chosen.name == "kill -9 the leader" {
		e.killedLeaders++
	}
}

// upgrade follows docs/operations/upgrades.md. No engine is killed meanwhile, since an old one cannot start after a migration.
func (e *endurance) upgrade(lasting time.Duration) {
	e.Cluster.Migrate = true
	nodes := e.Cluster.Nodes
	first, second, last := nodes[0], nodes[1], nodes[2]
	lead := func(leader *rig.Node) {
		e.makeLeader(leader)
		e.check(e.AwaitStarts(e.patiently(), 20))
		e.hurtFor(lasting/4, func() []string { return killNoEngine })
	}

	e.makeLeader(last)
	e.replace(first, "")
	lead(last)
	e.awaitViewsForwarded(first, last, true)
	lead(first)
	e.replace(second, "")
	lead(second)
	e.awaitViewsForwarded(first, second, false)
	lead(last)
	e.replace(last, "")
	e.veteran = first

	e.wantOldWorkers(1)
	e.check(e.endWorker(e.worker(e.rand)))
}

// wantOldWorkers sets how many workers of the earlier release Hire keeps alive.
func (e *endurance) wantOldWorkers(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.wantedOldWorkers = n
}

// awaitViewsForwarded waits until a follower forwards its views exactly if want is true, as it must under a leader of another release.
func (e *endurance) awaitViewsForwarded(follower, leader *rig.Node, want bool) {
	e.makeLeader(leader) // a fault may have caused an election
	client := heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, "http://"+follower.Listen)
	await.Until(e.t, fmt.Sprintf("%s forwards its views: %t", follower.ID, want), func() bool {
		res, err := client.List(e.t.Context(), connect.NewRequest(&heddlev1.ListRequest{PageSize: 1}))
		return err == nil && (res.Header().Get(header.Leader) != "") == want
	})
}

// replace stops an engine in order, starts a program in its place, and waits until that has caught up. The empty program is today's.
func (e *endurance) replace(n *rig.Node, program string) {
	ctx := e.patiently()
	n.Program = program
	e.check(e.restart(ctx, n))
	e.check(e.AwaitStarts(ctx, 20))
	e.logf("%s runs version %q", n.ID, e.version(n))
}

// makeLeader hands the leadership to an engine, unless that has it.
func (e *endurance) makeLeader(n *rig.Node) {
	e.Fault("transfer", n.ID)
	defer e.Healed("transfer", n.ID)
	await.NoError(e.t, n.ID+" leads", func() error {
		leader := e.awaitLeader()
		if leader == n {
			return nil
		}
		return fmt.Errorf("%s leads; its answer to a transfer: %v", leader.ID, e.Cluster.TransferTo(e.t.Context(), leader, n.ID))
	})
	e.logf("%s leads, of version %q", n.ID, e.version(n))
}

func (e *endurance) awaitLeader() *rig.Node {
	ctx := e.patiently()
	leader, err := e.Cluster.AwaitLeader(ctx, nil)
	e.check(err)
	return leader
}

// version returns the version that an engine reports, or "" if it does not answer.
func (e *endurance) version(n *rig.Node) string {
	status, _ := e.Cluster.Status(e.t.Context(), n)
	members := status.GetMembers()
	if at := slices.IndexFunc(members, func(m *heddlev1.Member) bool { return m.GetId() == n.ID }); at >= 0 {
		return members[at].GetVersion()
	}
	return ""
}

// passDays moves the clocks up to 30 times, and returns a sample for each move after which retention had work.
func (e *endurance) passDays(lasting time.Duration) (samples []sample) {
	moves := min(max(int(lasting/(20*time.Second)), movesUntilRetention), 30)
	step := lasting / time.Duration(moves)
	spareVeteran := func() []string {
		if e.awaitLeader() == e.veteran {
			return killFollower
		}
		return killLeader
	}
	// After a crash, Postgres cannot find the free pages of an index until the next vacuum, and adds new ones. So each crash
	// enlarges the tables a little. Crashes come only in the first third, or the samples would show that as a leak.
	sparePostgresToo := func() []string {
		return slices.DeleteFunc(slices.Clone(spareVeteran()), func(name string) bool { return name == "kill -9 Postgres" })
	}
	for move := 1; move <= moves; move++ {
		quietFrom := time.Now().Add(step * 2 / 3)
		e.moveClocks()
		e.awaitNewSubmission()
		if move >= movesUntilRetention {
			e.runRetention()
		}
		faults := spareVeteran
		if move > moves/3 {
			faults = sparePostgresToo
		}
		e.hurtFor(time.Until(quietFrom), faults)
		if move < movesUntilRetention {
			e.check(e.linger(e.t.Context(), step/3))
			continue
		}
		samples = append(samples, e.measure(0, step/3))
	}
	return samples
}

// moveClocks moves the clock of Postgres and those of all programs, while work is under way.
func (e *endurance) moveClocks() {
	ctx := e.t.Context()
	// As an operator does, since retention keeps a flow until its mark is dismissed.
	_, err := e.client.DismissMarks(ctx, heddle.JobFilter{MarkOpen: true}, "seen")
	e.check(err)
	const margin = 3 * time.Hour // more than passes until the next move
	e.archive.save(e.t, time.Now().Add(clockStep-retention+margin))
	e.clockAhead += clockStep
	e.check(pgtest.TurnClock(e.Postgres.Direct(), e.clockAhead))
	wallclock.Turn(e.clockAhead)
	e.logf("the clocks are %.1f days ahead", e.clockAhead.Hours()/24)
}

// awaitNewSubmission waits until the submitter has made an id since the call, which is certain of its second graph.
// A submission that stayed under way through two moves of the clock would be refused as too old.
func (e *endurance) awaitNewSubmission() {
	e.check(e.supervise())
	wanted := e.graphs + 2
	e.check(await.PollEvery(e.patiently(), 100*time.Millisecond, func() error {
		if err := e.supervise(); err != nil {
			return await.Abort(err)
		}
		return await.True(func() bool { return e.graphs >= wanted })()
	}))
}

// patiently returns a context that ends after await.Patience.
func (e *endurance) patiently() context.Context {
	ctx, cancel := context.WithTimeout(e.t.Context(), await.Patience)
	e.t.Cleanup(cancel)
	return ctx
}

// runRetention begins a new reign. A leader runs retention then, and afterwards once in a true hour, whatever the wall clock says.
func (e *endurance) runRetention() {
	nodes := e.Cluster.Nodes
	e.makeLeader(nodes[(slices.Index(nodes, e.awaitLeader())+1)%len(nodes)])
	e.check(e.linger(e.t.Context(), retentionDelay))
}

// keepOneReign lets the veteran lead while the others are hurt, and returns up to 22 samples.
func (e *endurance) keepOneReign(lasting time.Duration) (samples []sample) {
	count := min(int(lasting/(20*time.Second)), 22)
	process := e.veteran.Process()
	for range count {
		step := lasting / time.Duration(count)
		e.makeLeader(e.veteran)
		// A step can last about a minute, as autovacuum's cycle does. A sample of only a part of each step would miss
		// that work for many steps in a row, and then include it for as many.
		samples = append(samples, e.measure(step*2/3, step/3))
	}
	if e.veteran.Process() != process {
		e.t.Error("the veteran was restarted during its reign, so its memory cannot show a leak")
	}
	return samples
}

// awaitFirstDayDropped fails unless retention drops the partition of the day on which the test began. A run of
// that day may have ended some moves later, so more days pass if need be.
func (e *endurance) awaitFirstDayDropped() {
	partition := "heddle.finished_jobs_" + e.began.UTC().Format("20060102")
	await.NoError(e.t, "retention drops "+partition, func() error {
		var dropped bool
		queryRow(e.t, e.Postgres, `SELECT to_regclass($1) IS NULL`, []any{partition}, &dropped)
		if dropped {
			return nil
		}
		e.moveClocks()
		e.runRetention()
		return await.ErrNotYet
	})
}

// stopAll ends the workers and the engines in order, so that only the test changes the tables.
func (e *endurance) stopAll() {
	for _, p := range e.workers {
		code, err := p.Terminate(await.Patience)
		e.check(err)
		if code != 0 {
			e.t.Errorf("%s ended with code %d", p.Name, code)
		}
		e.Boss.Write(oracle.Event{What: oracle.Left, Target: p.Name})
	}
	e.workers = nil
	e.check(e.Cluster.Close())
}
