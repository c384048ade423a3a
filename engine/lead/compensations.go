package lead

import (
	"context"
	"errors"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/uid"
)

// A retried node waits for the running jobs of its failure branch. If such a job in turn waits for the retried node,
// neither would finish, so this file ends the wait.

const (
	// maxAwaitedAttempt is the age at which a retried node stops waiting for an attempt. The engine cannot see a
	// handler that polls for the retried node.
	maxAwaitedAttempt = time.Hour
	// awaitedAttemptsInterval is how often the leader looks for such attempts. That does no I/O unless a lease is so old.
	awaitedAttemptsInterval = time.Minute
)

// NoteHandlerWait implements api.Commander.
func (c commander) NoteHandlerWait(ctx context.Context, handler uid.Job, awaited dag.ID) error {
	return c.leader.stopAwaiting(ctx, handler, awaited)
}

func (l *Leader) stopAwaiting(ctx context.Context, job uid.Job, awaited ...dag.ID) error {
	return l.runCommand(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return l.store.StopAwaiting(ctx, reign, job, awaited, leased)
	})
}

// limitCompensationWaits ends the waits for attempts that are older than maxAwaitedAttempt, until ctx ends.
func (l *Leader) limitCompensationWaits(ctx context.Context) {
	repeatEvery(ctx, l.newLoop("limit of waits for failure branches").asChore(), awaitedAttemptsInterval, func(ctx context.Context) error {
		jobs, err := l.store.AwaitedAmong(ctx, l.jobsLeasedBefore(l.cfg.Now()-maxAwaitedAttempt.Microseconds()))
		for _, job := range jobs {
			l.log.Warn("a repair stops waiting for a long attempt in its failure branch", "job", job, "limit", maxAwaitedAttempt)
			err = errors.Join(err, l.stopAwaiting(ctx, job))
		}
		return err
	})
}

// jobsLeasedBefore returns the jobs whose leases were granted before a time, in microseconds.
func (l *Leader) jobsLeasedBefore(micros int64) (jobs []uid.Job) {
	for _, session := range l.node.Sessions() {
		for _, lease := range l.node.SessionLeases(session.ID, l.node.LeaseCount()) {
			if lease.GrantedAt < micros {
				jobs = append(jobs, lease.Job)
			}
		}
	}
	return jobs
}
