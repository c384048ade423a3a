package dispatch

import (
	"slices"
	"testing"
	"time"
)

// takeAfter lets time pass, and returns what session 1 gets then.
func (r *rig) takeAfter(passed time.Duration) []Row {
	r.now += passed.Microseconds()
	r.d.ClosePolls(1, r.d.pollsArrived)
	r.d.Poll(Poll{Session: 1, Poll: r.d.pollsArrived + 1, Max: 9, Queues: r.d.sessions[1].forOthers.lastPoll.Queues, Kinds: r.d.sessions[1].forOthers.lastPoll.Kinds})
	var rows []Row
	for _, m := range r.d.Match(r.now, 9, nil) {
		r.d.Granted(&m)
		r.leases[m.Row.Job] = &modelLease{session: 1, row: m.Row, granted: true}
		rows = append(rows, m.Row)
	}
	return rows
}

// besideLongJob returns a rig whose only session runs a job that does not end.
func besideLongJob(t *testing.T) *rig {
	r := newRig(t, Config{})
	long := r.row(1, 20)
	r.wait(1, 9)
	r.ready(long)
	r.wantRows(r.take(9), []Row{long})
	return r
}

func TestLostJobHoldsNoSessionForLong(t *testing.T) {
	r := besideLongJob(t)
	lost, next, first, second := r.row(1, 9), r.row(1, 8), r.row(1, 7), r.row(1, 6)
	lost.Losses, next.Losses = 2, 2
	r.ready(lost, next, first)
	r.wantRows(r.takeAfter(0), nil)
	if got := r.d.Isolation(lost.Job, 1); got.Losses != 2 || got.BesideLongIn != 0 {
		t.Errorf("of the lost job: %+v", got)
	}
	if got := r.d.Isolation(first.Job, 1); got.Losses != 0 || !slices.Equal(got.HeldBack, []uint64{1}) {
		t.Errorf("of the job that it holds up: %+v", got)
	}
	r.wantRows(r.takeAfter(HoldBackTime), nil)
	r.wantRows(r.takeAfter(time.Second), []Row{lost})
	r.wantRows(r.takeAfter(HoldBackTime), nil)
	r.wantRows(r.takeAfter(time.Second), []Row{first}) // the lost job is a long one too
	r.finished(first)
	r.wantRows(r.takeAfter(0), nil)
	r.wantRows(r.takeAfter(idleTime), []Row{next}) // it does not wait for the long jobs again
	r.ready(second)
	r.wantRows(r.takeAfter(0), nil)
	r.finished(next)
	r.wantRows(r.takeAfter(0), []Row{second})
}

// The scheduler may not call Match for a long time, and the database's clock may be changed.
func TestTimeJumpDelaysIsolatedJobsOnlyBriefly(t *testing.T) {
	for _, jump := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(jump.String(), func(t *testing.T) {
			r := newRig(t, Config{})
			age := (2 * time.Hour).Microseconds()
			lost, next, first, last := r.row(1, age+3), r.row(1, age+2), r.row(1, age+1), r.row(1, age)
			lost.Losses, next.Losses = 2, 2
			r.wait(1, 9)
			r.ready(lost, next, first)
			r.wantRows(r.take(9), []Row{lost})
			r.wantRows(r.takeAfter(time.Second), nil)
			r.finished(lost)
			r.wantRows(r.takeAfter(jump), []Row{first})
			r.finished(first)
			r.ready(last)
			r.wantRows(r.takeAfter(MaxHoldBackTime), []Row{next})
		})
	}
}

func TestJobLostThriceSparesLongJobsForAWhile(t *testing.T) {
	r := besideLongJob(t)
	thrice, twice, first, second := r.row(1, 9), r.row(1, 8), r.row(1, 7), r.row(1, 6)
	thrice.Losses, twice.Losses = 3, 2
	r.ready(thrice, first)
	r.wantRows(r.takeAfter(0), nil)
	r.wantRows(r.takeAfter(HoldBackTime+time.Second), []Row{first})
	r.ready(second)
	r.wantRows(r.takeAfter(0), []Row{second}) // emptying the session again would be in vain
	r.finished(first)
	r.finished(second)
	r.ready(twice)
	r.wantRows(r.takeAfter(0), nil)
	r.wantRows(r.takeAfter(idleTime), []Row{twice})
	r.finished(twice)
	if got := r.d.Isolation(thrice.Job, 1); got.Losses != 3 || got.BesideLongIn <= 0 {
		t.Errorf("of the job that waits: %+v", got)
	}
	r.wantRows(r.takeAfter(0), nil)
	r.wantRows(r.takeAfter(thirdLossWait), []Row{thrice})
}
