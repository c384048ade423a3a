package lead

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched"
)

// createPartitions creates the partitions of the coming days.
func (l *Leader) createPartitions(ctx context.Context) {
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "creation of partitions").asChore(), partitionInterval, l.store.EnsurePartitions)
}

// retentionStartDelay is how long a new leader waits before it runs retention, since it has more urgent work at
// first.
const retentionStartDelay = 5 * time.Second

// runRetention calls removeOldData every retentionInterval, until ctx ends.
func (l *Leader) runRetention(ctx context.Context) {
	if !pace.Wait(ctx, nil, retentionStartDelay) {
		return
	}
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "retention").asChore(), retentionInterval, l.removeOldData)
}

// removeOldData removes old statistics, unique keys and saved starts. Unless Config.Retention is 0, it also removes
// the workflows and the times of schedules that are older than that, and merges the partitions of old days.
func (l *Leader) removeOldData(ctx context.Context) error {
	err := errors.Join(l.store.RetainMinutes(ctx), l.store.Keys.FreeExpired(ctx), l.cfg.Rules.DeleteOldStarts(ctx))
	if err != nil || l.cfg.Retention == 0 {
		return err
	}
	if err := l.schedules.Retain(ctx, l.now().Add(-l.cfg.Retention)); err != nil {
		return err
	}
	removed, err := l.store.Retain(ctx, l.cfg.Retention)
	if removed > 0 {
		l.log.Info("retention removed old rows", "rows", removed)
	}
	// An engine of an earlier release could miss the rows that a merge moves to another partition.
	if !allRunSameVersion(l.node.Status().Members) {
		return err
	}
	return errors.Join(err, l.store.MergeOldDays(ctx, l.cfg.Retention))
}

// allRunSameVersion reports whether all members whose version is known run the same one.
func allRunSameVersion(members []raftsched.MemberStatus) bool {
	version := ""
	for _, m := range members {
		version = cmp.Or(version, m.Version)
		if m.Version != "" && m.Version != version {
			return false
		}
	}
	return true
}

// vacuum vacuums the table jobs whenever enough attempts have ended. Under load, autovacuum comes too seldom to keep
// that table small.
func (l *Leader) vacuum(ctx context.Context) {
	loop := l.newLoop("vacuum of jobs").asChore()
	endedAtLastVacuum := l.cfg.Completer.EndedAttempts()
	lastVacuum := time.Now()
	for pace.Wait(ctx, nil, vacuumCheckInterval) {
		ended := l.cfg.Completer.EndedAttempts() - endedAtLastVacuum
		if ended < vacuumAfterAttempts && (ended == 0 || time.Since(lastVacuum) < maxVacuumInterval) {
			continue
		}
		began := time.Now()
		failed, stop := loop.try(ctx, func() error { return l.store.VacuumJobs(ctx) })
		if stop {
			return
		}
		if !failed {
			endedAtLastVacuum += ended
			lastVacuum = began
		}
	}
}

// sweepCaches forgets the rows of leases that ended without a report, and the
// names of sessions that are gone.
func (l *Leader) sweepCaches(ctx context.Context) {
	for pace.Wait(ctx, nil, cacheSweepInterval) {
		l.cfg.Completer.SweepLeaseCache()
		l.cfg.Workers.Forget()
	}
}
