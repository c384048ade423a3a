package lead

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

const (
	// holdingWorkersInterval is how often the leader checks which workers take jobs of a kind. The check does no I/O.
	holdingWorkersInterval = 500 * time.Millisecond
	// heldJobsPageSize is how many jobs one transaction makes due.
	heldJobsPageSize = 500
)

// watchHoldingWorkers releases the held jobs of each of builtin.HoldingKinds whenever a worker for that kind starts, or
// one stops while others remain. A worker's settings may have been the cause, and somebody may have corrected them. The
// worker cannot release the jobs itself, because its token does not let it open a resource. If the cause is still there,
// the next job closes the resource again.
func (l *Leader) watchHoldingWorkers(ctx context.Context) {
	loop := l.newLoop("release of held jobs")
	known := map[string]map[uint64]time.Time{} // by kind
	for pace.Wait(ctx, nil, holdingWorkersInterval) {
		for _, kind := range builtin.HoldingKinds {
			present := l.sessionsForKind(kind)
			if changed := lastChange(known[kind], present, time.UnixMicro(l.cfg.Now())); !changed.IsZero() {
				failed, stop := loop.try(ctx, func() error { return l.releaseHeldJobs(ctx, kind, changed, loop.progress) })
				if stop {
					return
				}
				if failed {
					continue
				}
			}
			known[kind] = present
		}
	}
}

// sessionsForKind returns the sessions that take jobs of a kind, with the times at which they were opened.
func (l *Leader) sessionsForKind(kind string) map[uint64]time.Time {
	opened := map[uint64]time.Time{}
	for _, s := range l.node.Sessions() {
		if !s.Closing && slices.Contains(s.Kinds, kind) {
			opened[s.ID] = time.UnixMicro(s.OpenedAt)
		}
	}
	return opened
}

// lastChange compares two results of sessionsForKind. It returns now if a worker has left and others remain, and
// otherwise when the newest worker has joined. It returns the zero time if neither has happened.
func lastChange(known, present map[uint64]time.Time, now time.Time) (changed time.Time) {
	for session := range known {
		if _, stays := present[session]; !stays && len(present) > 0 {
			return now
		}
	}
	for session, opened := range present {
		if _, isKnown := known[session]; !isKnown && opened.After(changed) {
			changed = opened
		}
	}
	return changed
}

// releaseHeldJobs opens the resources that the workers for a kind have closed before a time, and makes the jobs due
// that they have held until then. It calls progress after each page of jobs.
func (l *Leader) releaseHeldJobs(ctx context.Context, kind string, before time.Time, progress func()) error {
	closings, err := l.views.Closings(ctx)
	if err != nil {
		return err
	}
	for _, c := range closings {
		closedByWorker := !c.ByPerson && !c.ByProvider
		if !closedByWorker || !strings.HasPrefix(c.Resource, kind+"/") || !c.Since.Before(before) {
			continue
		}
		if err := l.Limits().Open(ctx, c.Resource); err != nil && !errors.Is(err, model.ErrNotFound) {
			return err
		}
		l.log.Info("throttled resource reopened early, because the workers for its jobs have changed", "resource", c.Resource, "kind", kind)
	}
	for {
		jobs, err := l.views.HeldJobs(ctx, kind, before, heldJobsPageSize)
		if err != nil || len(jobs) == 0 {
			return err
		}
		madeDue, err := l.makeDue(ctx, jobs)
		if err != nil || madeDue == 0 {
			return err
		}
		progress()
	}
}

// makeDue makes scheduled jobs due, and returns how many were not due yet.
func (l *Leader) makeDue(ctx context.Context, jobs []model.OperationJob) (int, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	reign, leading := l.cfg.Reign()
	if !leading {
		return 0, api.ErrNotLeader
	}
	holds := l.holdJobs(ctx, jobs)
	defer holds.release()
	if holds.err != nil {
		return 0, holds.err
	}
	step := &store.OperationStep{Leased: holds.leased}
	for _, j := range jobs {
		step.Jobs = append(step.Jobs, j.ID)
	}
	mark := l.node.Begin()
	eff, err := l.store.MakeDue(ctx, reign, step)
	madeDue := len(eff.Gone)
	l.afterTx(mark, &eff, err)
	return madeDue, l.commandError(reign, err)
}
