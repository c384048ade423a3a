package views

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

const (
	// maxRepairsCrossed bounds how often a critical path scans the finished jobs of its run.
	maxRepairsCrossed = 5
	// maxLastJobs is how many jobs are considered at each repair. The very last ones are often alerts and reports.
	maxLastJobs = 10
)

// crossRepairs continues the path, at each repair, with the work that kept the run busy before it. That work counts
// toward the run's duration, so its time would otherwise be attributed to the repaired job.
func (p *pathWalk) crossRepairs(ctx context.Context) error {
	idle := idlePeriodsOf(p.run)
	for _, pause := range slices.Backward(idle[max(0, len(idle)-maxRepairsCrossed):]) {
		repaired, busyUntil, err := p.splitAt(ctx, pause)
		if err != nil || len(repaired) == 0 || p.more {
			return err
		}
		if !busyUntil.Before(pause.from) {
			continue
		}
		node, err := p.lastWorkBefore(ctx, pause, busyUntil)
		if err != nil {
			return err
		}
		if node == 0 {
			continue
		}
		p.path = repaired
		if err := p.walkFrom(ctx, nodeEvent{node: node, at: p.nodes[node].FinishedAt.Time}); err != nil {
			return err
		}
	}
	return nil
}

// splitAt returns the part of the path that follows a pause, and until when the path itself was busy before that pause.
func (p *pathWalk) splitAt(ctx context.Context, pause period) (repaired []pathNode, busyUntil time.Time, err error) {
	busyUntil = p.run.GetCreatedAt().AsTime()
	for i := range p.path {
		switch step := p.nodes[p.path[i].node]; {
		case step.IsBatch:
		case step.finishedBefore(pause.to):
			busyUntil = laterOf(busyUntil, step.FinishedAt.Time)
		default:
			repaired = p.path[:i+1]
		}
	}
	attempts, err := p.q.AttemptsOf(ctx, db.AttemptsOfParams{WorkflowID: p.id, Nodes: nodesOf(repaired[max(0, len(repaired)-1):]), MaxRows: maxTimelineAttempts})
	for _, a := range attempts {
		if a.How == takenBackEndOffset+int16(dag.Failed) && !a.FinishedAt.Time.After(pause.from) {
			busyUntil = laterOf(busyUntil, a.FinishedAt.Time)
		}
	}
	return repaired, busyUntil, err
}

// lastWorkBefore returns the job or batch that finished last between a time and a pause, or 0. It ignores work that a
// repaired node has released, such as an alert.
func (p *pathWalk) lastWorkBefore(ctx context.Context, pause period, after time.Time) (int32, error) {
	jobs, err := p.q.LastJobsWithin(ctx, db.LastJobsWithinParams{
		ID: p.id, After: tables.TimeParam(after), Until: tables.TimeParam(pause.from), MaxRows: maxLastJobs,
	})
	if err != nil {
		return 0, err
	}
	wasRepaired := func(node int32) bool {
		return node != 0 && (p.nodes[node] == nil || !p.nodes[node].finishedBefore(pause.to))
	}
	for _, job := range jobs {
		work, err := p.outermostFinishedBefore(ctx, job, pause.to)
		if err != nil || work == nil {
			return 0, err
		}
		upstream, err := p.releaseChain(ctx, work.ReleasedBy)
		if err == nil {
			err = p.load(ctx, upstream...)
		}
		if err != nil || !slices.ContainsFunc(upstream, wasRepaired) {
			return work.Node, err
		}
	}
	return 0, nil
}

// outermostFinishedBefore returns the outermost batch around a job that finished before a time, or else the job.
func (p *pathWalk) outermostFinishedBefore(ctx context.Context, node int32, at time.Time) (outermost *timedNode, err error) {
	for ; node != 0; node = outermost.Batch {
		err = p.load(ctx, node)
		next := p.nodes[node]
		if err != nil || next == nil || !next.finishedBefore(at) {
			break
		}
		outermost = next
	}
	return outermost, err
}
