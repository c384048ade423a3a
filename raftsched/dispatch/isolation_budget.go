package dispatch

import "time"

// idleTime is how long a session must have had no ordinary job to count as idle. It bridges short gaps between jobs,
// and gives a new session time to send all its polls and have its streams read.
const idleTime = time.Second

// sessionActivity is what a session spends its time on, not counting its long-running jobs.
type sessionActivity uint8

const (
	activityNone sessionActivity = iota
	activityOrdinary
	activityDraining
	activityIsolated
	activityRestarting // the session is new, and may replace one that an isolated job has killed
)

// isolationBudget divides a session's time between isolated and ordinary jobs. It stores bounded durations instead of
// deadlines, so a clock change or a long gap between calls of Match cannot block either sort of job for long.
type isolationBudget struct {
	activity  sessionActivity // since updatedAt
	updatedAt int64           // by the database's clock; 0 before the first update

	// ordinaryLeft is how long the session must serve ordinary jobs to make up for the time that it was held back.
	ordinaryLeft time.Duration
	// isolatedLeft is how long it may still start isolated jobs despite ordinaryLeft. The session earns this time while
	// it is drained, so that a slow drain is not repeated for every isolated job.
	isolatedLeft time.Duration
	// idleIn is how much longer the session must stay without jobs to count as idle.
	idleIn time.Duration
}

// update accounts for the time since the last update, and records what the session does from now on.
func (b *isolationBudget) update(now int64, next sessionActivity) {
	var elapsed time.Duration
	if b.updatedAt != 0 {
		elapsed = time.Duration(max(now-b.updatedAt, 0)) * time.Microsecond
	}
	switch b.activity {
	case activityNone:
		b.ordinaryLeft = max(b.ordinaryLeft-elapsed, 0)
		b.idleIn = max(b.idleIn-elapsed, 0)
	case activityOrdinary:
		b.ordinaryLeft = max(b.ordinaryLeft-elapsed, 0)
		b.isolatedLeft = 0
		b.idleIn = idleTime
	case activityDraining:
		b.ordinaryLeft = min(b.ordinaryLeft+elapsed, MaxHoldBackTime)
		b.isolatedLeft = min(b.isolatedLeft+elapsed, HoldBackTime)
	case activityIsolated:
		b.ordinaryLeft = min(b.ordinaryLeft+elapsed, MaxHoldBackTime)
		b.isolatedLeft = max(b.isolatedLeft-elapsed, 0)
		b.idleIn = 0
	case activityRestarting:
		b.ordinaryLeft = min(elapsed+idleTime, MaxHoldBackTime)
		b.idleIn = idleTime
	}
	b.activity = next
	b.updatedAt = now
}

// inherit makes a new session owe ordinary jobs all the time since owedSince. It has no effect on an established session.
func (b *isolationBudget) inherit(owedSince int64) {
	if b.updatedAt == 0 {
		b.activity = activityRestarting
		b.updatedAt = owedSince
	}
}

// updateBudget brings the session's budget up to date. Match calls it before it reads the budget, and whenever it
// gives the session a job or starts to drain it.
func (s *session) updateBudget(now int64) {
	activity := activityNone
	switch {
	case s.runsIsolated:
		activity = activityIsolated
	case s.isHeldBack():
		activity = activityDraining
	case s.recentJobs > 0:
		activity = activityOrdinary
	}
	s.budget.update(now, activity)
}
