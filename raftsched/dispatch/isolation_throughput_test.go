package dispatch

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// jobLength draws the run time of a job, in microseconds.
type jobLength func(*rand.Rand) int64

func fixedLength(d time.Duration) jobLength {
	return func(*rand.Rand) int64 { return d.Microseconds() }
}

// mixedLength returns run times of two to six seconds, except for 3% of the jobs, which are slow.
func mixedLength(slow time.Duration) jobLength {
	return func(rnd *rand.Rand) int64 {
		if rnd.IntN(100) < 3 {
			return slow.Microseconds()
		}
		return 2*second + rnd.Int64N(4*second)
	}
}

// fleetLoad describes some workers, the suspects that two crashes have left behind, and the unrelated work.
type fleetLoad struct {
	workers int

	suspects      int
	culprits      int   // how many of the suspects kill their worker when their run time is over
	suspectRoute  int32 // jobRoute if 0
	suspectLength jobLength

	clients     int           // each submits an unrelated job, waits for it, and repeats
	clientPause time.Duration // between two jobs of a client
	otherRoute  int32         // jobRoute if 0
	otherLength jobLength
}

const (
	fleetSlots  = 100
	fleetStep   = second / 10
	culpritName = "culprit"
	suspectName = "suspect"
)

type fleetAttempt struct {
	row     Row
	session uint64
	endsAt  int64
	lost    bool // endsAt is when its session expires
}

// fleetSim simulates workers that restart immediately after a crash. Like the scheduler, it calls Match only after an
// event or at the time of NextWake.
type fleetSim struct {
	*rig
	fleetLoad
	rnd      *rand.Rand
	sessions []uint64 // of each worker
	attempts []fleetAttempt

	suspectsLeft   int
	othersFinished int
	lastOtherStart int64
	longestStall   int64 // between two starts of unrelated jobs
}

func newFleetSim(t *testing.T, seed uint64, load fleetLoad) *fleetSim {
	s := &fleetSim{rig: newFlowRig(t, Config{}), fleetLoad: load, rnd: rand.New(rand.NewPCG(seed, 2))}
	for i := range load.workers {
		s.sessions = append(s.sessions, uint64(i+1))
	}
	s.ready(s.rows(cmp.Or(load.otherRoute, jobRoute), load.clients)...)
	s.lastOtherStart = s.now
	s.dispatch()
	for range 30 * second / fleetStep { // reach a steady state
		s.step()
	}
	s.othersFinished = 0
	return s
}

func (s *fleetSim) addSuspects() {
	rows := s.rows(cmp.Or(s.suspectRoute, jobRoute), s.suspects)
	for n, i := range s.rnd.Perm(len(rows)) {
		rows[i].Losses, rows[i].Attempt = 2, 2
		rows[i].Name = suspectName
		if n < s.culprits {
			rows[i].Name = culpritName
		}
	}
	s.suspectsLeft = len(rows)
	s.ready(rows...)
	s.dispatch()
}

func (s *fleetSim) step() {
	wake, hasTimer := s.d.NextWake(s.now)
	s.now += fleetStep
	hadEvent := false
	for i := len(s.attempts) - 1; i >= 0; i-- {
		if s.attempts[i].endsAt > s.now {
			continue
		}
		hadEvent = true
		a := s.attempts[i]
		if a.row.Name == culpritName && !a.lost {
			s.crash(a.session)
			continue
		}
		s.attempts = slices.Delete(s.attempts, i, i+1)
		s.finishAttempt(a)
	}
	if hadEvent || hasTimer && wake <= s.now {
		s.dispatch()
	}
}

func (s *fleetSim) crash(session uint64) {
	for i := range s.attempts {
		if a := &s.attempts[i]; a.session == session {
			if a.row.Name != culpritName {
				s.t.Fatalf("the crash interrupted the innocent job %v", a.row.Job)
			}
			a.lost = true
			a.endsAt = s.now + sessionTTL
		}
	}
	s.d.ClosePolls(session, s.pollNo)
	s.sessions[slices.Index(s.sessions, session)] += uint64(s.workers)
}

func (s *fleetSim) finishAttempt(a fleetAttempt) {
	row := a.row
	if a.lost {
		s.d.DropSession(a.session)
	}
	switch {
	case a.lost && row.Attempt+1 < defaultAttempts:
		row.Attempt++
		row.Losses++
		row.Turn++
		row.RunAt = s.now
		s.drop(row.Job)
		s.store(row)
		s.d.Commit(s.d.BeginMark(), []fsm.Lease{{Job: row.Job, Turn: a.row.Turn}}, nil, []Row{row})
	case row.Name != "":
		s.suspectsLeft--
		s.finished(row)
	default:
		s.othersFinished++
		s.finished(row)
		s.ready(s.row(row.Lane.Route, -s.clientPause.Microseconds()))
	}
}

// renewPolls makes each worker poll for as many jobs as it has free slots, and for rounds.
func (s *fleetSim) renewPolls() {
	for _, session := range s.sessions {
		free := fleetSlots
		for i := range s.attempts {
			if a := &s.attempts[i]; a.session == session && a.row.Lane.Route == jobRoute {
				free--
			}
		}
		s.d.ClosePolls(session, s.pollNo)
		clear(s.polls[session])
		s.pollNo++
		s.add(Poll{Session: session, Poll: s.pollNo, Max: free, Queues: []Queue{{Name: "a"}}, Kinds: []string{"flow:f", "x"}, Only: PollForJobs})
		s.keepPolling(session, PollForRounds)
	}
}

func (s *fleetSim) dispatch() {
	s.renewPolls()
	s.serve()
	for _, row := range s.take(1_000) {
		length := s.suspectLength
		if row.Name == "" {
			length = s.otherLength
			s.longestStall = max(s.longestStall, s.now-s.lastOtherStart)
			s.lastOtherStart = s.now
		}
		s.attempts = append(s.attempts, fleetAttempt{row: row, session: s.leases[row.Job].session, endsAt: s.now + length(s.rnd)})
	}
	s.renewPolls()
}

// The unrelated throughput is measured until the last suspect has finished, and compared with a run without suspects.
func TestSuspectsShareWorkersWithOtherWork(t *testing.T) {
	mixed := mixedLength(25 * time.Second)
	brief := fixedLength(100 * time.Millisecond)
	const singleWorkerStall = 93 * time.Second // MaxHoldBackTime, plus the intervals between wake-ups
	for name, c := range map[string]struct {
		load       fleetLoad
		minPercent int
		maxStall   time.Duration
		within     time.Duration
	}{
		"one worker": {
			fleetLoad{workers: 1, suspects: 65, culprits: 1, suspectLength: mixed, clients: 120, otherLength: mixed},
			45, singleWorkerStall, 32 * time.Minute,
		},
		"two workers": {
			fleetLoad{workers: 2, suspects: 10, suspectLength: mixed, clients: 220, otherLength: mixed},
			45, 3 * time.Second, 3 * time.Minute,
		},
		"three workers with spare capacity": {
			fleetLoad{workers: 3, suspects: 65, culprits: 1, suspectLength: mixed, clients: 150, otherLength: mixed},
			90, 3 * time.Second, 17 * time.Minute,
		},
		"suspects that wait for the MaxDelay of HandleMany": {
			fleetLoad{workers: 1, suspects: 20, suspectLength: fixedLength(10 * time.Second), clients: 120, otherLength: fixedLength(time.Second)},
			45, 13 * time.Second, 8 * time.Minute,
		},
		"long suspects": {
			fleetLoad{workers: 1, suspects: 10, suspectLength: fixedLength(2 * time.Minute), clients: 120, otherLength: mixed},
			45, singleWorkerStall, 21 * time.Minute,
		},
		"some long unrelated jobs": {
			fleetLoad{workers: 1, suspects: 30, suspectLength: mixed, clients: 120, otherLength: mixedLength(5 * time.Minute)},
			45, singleWorkerStall, 13 * time.Minute,
		},
		"every suspect kills the worker": {
			fleetLoad{workers: 1, suspects: 2, culprits: 2, suspectLength: mixed, clients: 120, otherLength: mixed},
			45, singleWorkerStall, 17 * time.Minute,
		},
		"suspect rounds": {
			fleetLoad{workers: 1, suspects: 30, suspectRoute: flowRoute, suspectLength: mixed, clients: 120, otherLength: mixed},
			45, singleWorkerStall, 13 * time.Minute,
		},
		"unrelated rounds": {
			fleetLoad{workers: 1, suspects: 30, suspectLength: mixed, clients: 5, otherRoute: flowRoute, otherLength: brief},
			45, 27 * time.Second, 8 * time.Minute,
		},
		"short gaps between unrelated jobs": {
			fleetLoad{workers: 1, suspects: 30, suspectLength: mixed, clients: 1, clientPause: 300 * time.Millisecond, otherLength: brief},
			45, 27 * time.Second, 8 * time.Minute,
		},
		"a mostly idle worker": {
			fleetLoad{workers: 1, suspects: 60, suspectLength: fixedLength(4 * time.Second), clients: 1, clientPause: 20 * time.Second, otherLength: brief},
			75, 25 * time.Second, 270 * time.Second,
		},
		"an idle worker": {
			fleetLoad{workers: 1, suspects: 60, suspectLength: fixedLength(4 * time.Second)},
			0, 0, 240 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, func(t *testing.T, seed uint64) {
				s, control := newFleetSim(t, seed, c.load), newFleetSim(t, seed, c.load)
				s.addSuspects()
				var took time.Duration
				for s.suspectsLeft > 0 && took < 2*c.within {
					s.step()
					control.step()
					took += time.Duration(fleetStep) * time.Microsecond
				}
				percent := 100 * s.othersFinished / max(control.othersFinished, 1)
				stall := time.Duration(s.longestStall) * time.Microsecond
				t.Logf("unrelated throughput %d%%, longest stall %v, suspects took %v", percent, stall, took)
				if percent < c.minPercent || stall > c.maxStall || took > c.within {
					t.Errorf("want at least %d%%, at most %v, and at most %v", c.minPercent, c.maxStall, c.within)
				}
			})
		})
	}
}
