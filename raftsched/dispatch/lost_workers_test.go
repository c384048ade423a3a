package dispatch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	jobRoute, flowRoute = 1, 5
	defaultAttempts     = 10
	sessionTTL          = 15 * second
	// longestHoldUp is a minute, plus the steps of a simulation that moves on by seconds.
	longestHoldUp = 63 * second
)

// newFlowRig returns a rig that also has the route of a flow.
func newFlowRig(t *testing.T, c Config) *rig {
	r := newRig(t, c)
	r.routes[flowRoute] = Route{ID: flowRoute, Queue: "a", Kind: "flow:f"}
	r.d.SetRoutes([]Route{r.routes[flowRoute]})
	return r
}

// keepPolling gives a session a poll for jobs or for rounds, unless it has one.
func (r *rig) keepPolling(session uint64, only PollFor) {
	for _, p := range r.polls[session] {
		if p.Only == only {
			return
		}
	}
	r.pollNo++
	r.add(Poll{Session: session, Poll: r.pollNo, Max: 200, Queues: []Queue{{Name: "a"}}, Kinds: []string{"flow:f", "x"}, Only: only})
}

// crashSim simulates one worker that a supervisor restarts. Besides its long jobs, a short job and a round are always waiting.
type crashSim struct {
	*rig
	rnd          *rand.Rand
	jobLength    int64
	restartDelay int64

	session    uint64
	upAt       int64            // when the session begins to poll
	diedAt     map[uint64]int64 // of the sessions that have not expired yet
	long       []uid.Job
	killers    map[uid.Job]bool
	succeeded  int
	failed     []uid.Job
	otherDueAt map[int32]int64 // by route, since when the short job or the round has waited
}

func newCrashSim(t *testing.T, seed uint64, jobs, killers int, jobLength time.Duration) *crashSim {
	s := &crashSim{
		rig: newFlowRig(t, Config{}), rnd: rand.New(rand.NewPCG(seed, 1)), jobLength: jobLength.Microseconds(), restartDelay: second,
		session: 1, diedAt: map[uint64]int64{}, killers: map[uid.Job]bool{}, otherDueAt: map[int32]int64{},
	}
	rows := s.rows(jobRoute, jobs)
	for _, row := range rows {
		s.long = append(s.long, row.Job)
	}
	for _, i := range s.rnd.Perm(jobs)[:killers] {
		s.killers[rows[i].Job] = true
	}
	s.ready(rows...)
	return s
}

func (s *crashSim) kill() {
	s.diedAt[s.session] = s.now
	for number := range s.polls[s.session] {
		s.d.ClosePoll(s.session, number)
	}
	clear(s.polls[s.session])
	s.session++
	s.upAt = s.now + s.restartDelay
}

// lose does what the completer and the store do with a lost attempt.
func (s *crashSim) lose(l *modelLease) {
	row := l.row
	ran := time.Duration(s.diedAt[l.session]-l.since) * time.Microsecond
	delay, isDelayed := DelayAfterLoss(LostAttempt{EarlierLosses: row.Losses, AllowedAttempts: defaultAttempts, Ran: ran}, s.rnd.Float64())
	row.Attempt++
	if row.Attempt == defaultAttempts {
		s.failed = append(s.failed, row.Job)
		s.finished(l.row)
		return
	}
	row.Turn++
	row.RunAt = s.now + delay.Microseconds()
	row.Losses = max(row.Losses, -row.Losses) + 1
	if isDelayed {
		row.Losses = -row.Losses
	}
	s.drop(row.Job)
	s.store(row)
	s.d.Commit(s.d.BeginMark(), []fsm.Lease{{Job: row.Job, Turn: l.row.Turn}}, nil, []Row{row})
}

// endAttempts ends the attempts that have succeeded, and those whose session has expired.
func (s *crashSim) endAttempts() {
	for _, id := range s.long {
		switch l := s.leases[id]; {
		case l == nil:
		case l.session == s.session && s.now-l.since >= s.jobLength:
			s.succeeded++
			s.finished(l.row)
		case l.session != s.session && s.now-s.diedAt[l.session] >= sessionTTL:
			s.lose(l)
		}
	}
	for session, at := range s.diedAt {
		if s.now-at >= sessionTTL {
			s.d.DropSession(session)
			delete(s.diedAt, session)
		}
	}
}

// step simulates one second.
func (s *crashSim) step() {
	s.t.Helper()
	s.now += second
	s.endAttempts()
	for _, route := range []int32{jobRoute, flowRoute} {
		switch dueAt, isWaiting := s.otherDueAt[route]; {
		case !isWaiting:
			s.otherDueAt[route] = s.now
			s.ready(s.row(route, 0))
		case s.now-dueAt > longestHoldUp+s.restartDelay:
			s.t.Fatalf("other work of route %d has waited for %d seconds", route, (s.now-dueAt)/second)
		}
	}
	if s.now < s.upAt {
		return
	}
	// The poll for jobs arrives first, which is the worse order for rounds.
	var started []Row
	for _, only := range []PollFor{PollForJobs, PollForRounds} {
		s.keepPolling(s.session, only)
		s.serve()
		started = append(started, s.take(1_000)...)
	}
	for _, row := range started {
		if !slices.Contains(s.long, row.Job) {
			delete(s.otherDueAt, row.Lane.Route)
			s.finished(row)
		}
	}
	if slices.ContainsFunc(started, func(row Row) bool { return s.killers[row.Job] }) {
		s.kill()
	}
}

func (s *crashSim) running() (n int) {
	for _, l := range s.leases {
		if l.session == s.session {
			n++
		}
	}
	return n
}

// runUntil simulates until done reports true, and fails the test if that takes longer than limit.
func (s *crashSim) runUntil(what string, limit time.Duration, done func() bool) {
	s.t.Helper()
	for end := s.now + limit.Microseconds(); !done(); s.step() {
		if s.now > end {
			s.t.Fatalf("%s: not within %v; %d are running, %d have succeeded, %d have failed", what, limit, s.running(), s.succeeded, len(s.failed))
		}
	}
}

func (s *crashSim) runFor(d time.Duration) {
	s.t.Helper()
	for range d / time.Second {
		s.step()
	}
}

func forSeeds(t *testing.T, test func(t *testing.T, seed uint64)) {
	for seed := range uint64(rounds.Of(1, 12)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, seed) })
	}
}

func TestLongJobsResumeTogetherAfterThreeKills(t *testing.T) {
	forSeeds(t, func(t *testing.T, seed uint64) {
		s := newCrashSim(t, seed, 100, 0, time.Hour)
		allRun := func() bool { return s.running() == 100 }
		s.runUntil("all start", time.Second, allRun)
		for _, longestDelay := range []time.Duration{0, 30 * time.Second, 2 * time.Minute} {
			s.runFor(time.Minute)
			s.kill()
			s.runUntil("all resume", time.Duration(sessionTTL+2*second)*time.Microsecond+longestDelay, allRun)
		}
	})
}

// Kills in quick succession look like a job that kills its worker, so the jobs return one at a time.
func TestJobsResumeAfterThreeQuickKills(t *testing.T) {
	s := newCrashSim(t, 0, 100, 0, 10*time.Minute)
	for range 3 {
		s.runFor(20 * time.Second)
		s.kill()
	}
	s.runUntil("all succeed", 2*time.Hour, func() bool { return s.succeeded == 100 })
}

func TestJobThatKillsItsWorkerFailsNoOther(t *testing.T) {
	for _, jobLength := range []time.Duration{2 * time.Minute, time.Hour} {
		t.Run(fmt.Sprint("jobs of ", jobLength), func(t *testing.T) {
			forSeeds(t, func(t *testing.T, seed uint64) {
				s := newCrashSim(t, seed, 100, 1, jobLength)
				begun := s.now
				s.runUntil("99 succeed", 24*time.Hour, func() bool { return s.succeeded == 99 })
				t.Logf("99 have succeeded after %d minutes and %d kills", (s.now-begun)/second/60, s.session-1)
				s.runUntil("the killer fails", 24*time.Hour, func() bool { return len(s.failed) == 1 })
			})
		})
	}
}

// Each new session is empty, and so could get the next isolated job, and die of it.
func TestManyJobsThatKillTheirWorkerStarveNoOtherWork(t *testing.T) {
	for name, restartDelay := range map[string]int64{"quick restarts": second, "restarts after the session has expired": sessionTTL + 5*second} {
		t.Run(name, func(t *testing.T) {
			s := newCrashSim(t, 0, 100, 100, time.Hour)
			s.restartDelay = restartDelay
			s.runUntil("all fail", 24*time.Hour, func() bool { return len(s.failed) == 100 })
		})
	}
}

func TestDelayAfterLoss(t *testing.T) {
	const long = HoldBackTime + time.Second
	for _, c := range []struct {
		lost    LostAttempt
		longest time.Duration // 0 if the job gets no delay
	}{
		{LostAttempt{0, 10, long}, 0},
		{LostAttempt{1, 10, long}, 30 * time.Second},
		{LostAttempt{-2, 10, long}, 2 * time.Minute},
		{LostAttempt{2, 10, long}, 2 * time.Minute},
		{LostAttempt{-3, 10, long}, 8 * time.Minute},
		{LostAttempt{-32767, 10, long}, 24 * time.Hour},
		{LostAttempt{1, 9, long}, 0},
		{LostAttempt{-2, 10, HoldBackTime}, 0},
	} {
		if delay, isDelayed := DelayAfterLoss(c.lost, 0.5); delay != c.longest/2 || isDelayed != (c.longest > 0) {
			t.Errorf("%+v: got %v, %t; want half of %v", c.lost, delay, isDelayed, c.longest)
		}
	}
}
