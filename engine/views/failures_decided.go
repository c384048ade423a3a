package views

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// applyDecisions says which failures still need a person. It removes those that were replaced or resolved, and flags those
// that were tolerated, those that are on hold, and those whose flows have undone their work.
func (fs *failures) applyDecisions(ctx context.Context, q *db.Queries) error {
	fs.all = slices.DeleteFunc(fs.all, func(f failure) bool { return f.node.flags&tables.FlagReplaced != 0 })
	for _, step := range []func(context.Context, *db.Queries) error{fs.flagTolerated, fs.flagUndone, fs.flagResolved} {
		if err := step(ctx, q); err != nil {
			return fmt.Errorf("read the resolution status of failed jobs: %w", err)
		}
	}
	fs.flagHolds()
	before := len(fs.all)
	fs.all = slices.DeleteFunc(fs.all, func(f failure) bool { return f.isResolved && (!f.isOnHold || !fs.keepsResolvedOnHold) })
	fs.resolved = int64(before - len(fs.all))
	return nil
}

// runsOf returns the runs of the jobs that have failed for good and match.
func (fs *failures) runsOf(matches func(*failure) bool) []uid.Workflow {
	var ids []uid.Workflow
	for i := range fs.all {
		if f := &fs.all[i]; f.node.outcome == dag.Failed && matches(f) {
			ids = append(ids, f.job.Workflow)
		}
	}
	slices.SortFunc(ids, uid.Compare)
	return slices.Compact(ids)
}

// outwardsFrom yields a failed job, and then the batches and flows around it but the root.
func (fs *failures) outwardsFrom(f *failure) iter.Seq2[uid.Job, nestedNode] {
	return func(yield func(uid.Job, nestedNode) bool) {
		job := f.job
		for node, inside := f.node, true; inside && yield(job, node); {
			job.Node = node.container
			node, inside = fs.around[job]
		}
	}
}

func (fs *failures) flagResolved(ctx context.Context, q *db.Queries) error {
	var failed []uid.Job
	for i := range fs.all {
		if fs.all[i].node.outcome == dag.Failed {
			failed = append(failed, fs.all[i].job)
		}
	}
	isResolved, err := resolvedAmong(ctx, q, failed)
	for i := range fs.all {
		fs.all[i].isResolved = isResolved[fs.all[i].job]
	}
	return err
}

func (fs *failures) flagHolds() {
	for i := range fs.all {
		f := &fs.all[i]
		if root := fs.rootOf(f); root == nil || root.State == dag.Ended || f.isTolerated {
			continue
		}
		for id, node := range fs.outwardsFrom(f) {
			const holds = tables.FlagHold | tables.FlagChildren // without continuations, nothing waits for the repair
			if node.outcome == dag.Failed && node.flags&holds == holds {
				f.isOnHold, f.holders = true, append(f.holders, id)
			}
		}
		f.isUndone = f.isUndone && !f.isOnHold
	}
}

func (fs *failures) flagUndone(ctx context.Context, q *db.Queries) error {
	ids := fs.runsOf(func(f *failure) bool { return f.node.flags&tables.FlagBegun != 0 })
	if len(ids) == 0 {
		return nil
	}
	rows, err := q.UndoneFlowsAmong(ctx, ids)
	isUndone := make(map[uid.Job]bool, len(rows))
	for _, r := range rows {
		isUndone[uid.Job{Workflow: r.WorkflowID, Node: r.Node}] = true
	}
	for i := range fs.all {
		f := &fs.all[i]
		f.isUndone = f.node.outcome == dag.Failed && isUndone[f.job] && !f.hasOpenMark
	}
	return err
}

// maxFailedWaitsRead bounds the failed waits for other runs whose targets are read.
const maxFailedWaitsRead = 1000

// dropWaitsForListed removes the waits that have only passed on an earlier failure in the list, so that it is one problem.
// Once that failure is repaired they are listed, because they need a retry of their own.
func (fs *failures) dropWaitsForListed(ctx context.Context, q *db.Queries) error {
	var failedWaits []uid.Job
	firstFailureIn := map[uid.Workflow]time.Time{}
	for _, f := range fs.all {
		if f.route == model.RouteEnded && len(failedWaits) < maxFailedWaitsRead {
			failedWaits = append(failedWaits, f.job)
		}
		if f.isUndone || f.isTolerated { // It is not a lasting problem, and would take its waits along.
			continue
		}
		if first, has := firstFailureIn[f.job.Workflow]; !has || f.last.Before(first) {
			firstFailureIn[f.job.Workflow] = f.last
		}
	}
	waits, err := targets.Read(ctx, q, failedWaits)
	targetFailedAt := map[uid.Job]time.Time{}
	for i := range waits {
		other := waits[i].Other
		if at, isListed := firstFailureIn[other.Live]; isListed && dag.Outcome(other.Outcome) == dag.Failed {
			targetFailedAt[waits[i].Job()] = at
		}
	}
	fs.all = slices.DeleteFunc(fs.all, func(f failure) bool {
		at, has := targetFailedAt[f.job]
		return has && at.Before(f.last)
	})
	return err
}
