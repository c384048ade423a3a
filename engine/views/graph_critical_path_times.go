package views

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// showTimes divides the run's duration between the steps, which are in the order of p.path. Each step gets the time from
// the event of the previous step to its own.
func (p *pathWalk) showTimes(ctx context.Context, steps []*heddlev1.PathStep) error {
	if len(steps) == 0 {
		return nil
	}
	idle := idlePeriodsOf(p.run)
	attempts, earlier, err := p.readAttempts(ctx, steps, idle)
	if err != nil {
		return err
	}
	start, end := p.run.GetCreatedAt().AsTime(), p.now
	if p.more {
		start = steps[0].GetReleasedAt().AsTime()
	}
	if p.run.GetFinishedAt() != nil {
		end = p.run.GetFinishedAt().AsTime()
	}
	for i, step := range slices.Backward(steps) {
		own := period{start, laterOf(end, start)}
		if i > 0 {
			own = own.clip(period{p.path[i-1].at, own.to})
		}
		end = own.from
		var ran time.Duration
		for _, attempt := range unionOf(attempts[step.GetNode()]) {
			ran += idle.activeTimeIn(own.clip(attempt))
		}
		step.Idle = durationpb.New(idle.overlap(own))
		step.Ran, step.Waited = durationpb.New(ran), durationpb.New(idle.activeTimeIn(own)-ran)
		if !step.GetIsBatch() {
			step.EarlierAttempts = durationpb.New(earlier[step.GetNode()])
		}
	}
	p.showShares(steps)
	return nil
}

// readAttempts returns the periods in which the jobs on the path were running, and the values for PathStep.EarlierAttempts.
// A flow counts as running from its first call.
func (p *pathWalk) readAttempts(ctx context.Context, steps []*heddlev1.PathStep, idle periods) (map[int32][]period, map[int32]time.Duration, error) {
	rows, err := p.q.AttemptsOf(ctx, db.AttemptsOfParams{WorkflowID: p.id, Nodes: nodesOf(p.path), MaxRows: maxTimelineAttempts})
	if err != nil {
		return nil, nil, err
	}
	attempts, earlier := map[int32][]period{}, map[int32]time.Duration{}
	for _, a := range rows {
		if a.StartedAt.Valid {
			attempt := period{a.StartedAt.Time, laterOf(a.FinishedAt.Time, a.StartedAt.Time)}
			attempts[a.Node] = append(attempts[a.Node], attempt)
			earlier[a.Node] += idle.activeTimeIn(attempt)
		}
		if a.How == takenBackEndOffset+int16(dag.Succeeded) {
			earlier[a.Node] = 0
		}
	}
	for _, step := range steps {
		n := p.nodes[step.GetNode()]
		if !n.IsBatch && n.Flags&tables.FlagFlow != 0 {
			calls, err := p.q.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: p.id, Lo: n.Node, Hi: n.Node, MaxRows: 1})
			if err != nil {
				return nil, nil, err
			}
			for _, call := range calls {
				if at, ok := readCallTime(call.Head); ok {
					step.StartedAt = tables.ProtoTime(at)
				}
			}
		}
		if !n.IsBatch && step.GetStartedAt() != nil {
			attempts[n.Node] = append(attempts[n.Node], period{step.GetStartedAt().AsTime(), cmp.Or(n.FinishedAt.Time, p.now)})
		}
	}
	return attempts, earlier, nil
}

// batchTally sums up the steps of a path that are inside a batch, at any depth.
type batchTally struct {
	jobs          int
	total, queued time.Duration // queued is the time in which its jobs waited to start
	isBlamed      bool
}

// showShares attributes the time of each step to that step, or to a batch around it. The last job of a large batch has
// mostly waited for the other jobs, so its time says more about the batch than about that job.
func (p *pathWalk) showShares(steps []*heddlev1.PathStep) {
	tallies := map[int32]*batchTally{}
	for _, step := range steps {
		if step.GetIsBatch() {
			tallies[step.GetNode()] = &batchTally{}
		}
	}
	// around returns the batches on the path that contain a step, or are that step, the innermost first.
	around := func(step *heddlev1.PathStep) (batches []int32) {
		for n := p.nodes[step.GetNode()]; n != nil; n = p.nodes[n.Batch] {
			if tallies[n.Node] != nil {
				batches = append(batches, n.Node)
			}
		}
		return batches
	}
	timeOf := func(step *heddlev1.PathStep) time.Duration {
		return step.GetRan().AsDuration() + step.GetWaited().AsDuration()
	}
	for _, step := range steps {
		for _, batch := range around(step) {
			tallies[batch].total += timeOf(step)
			if !step.GetIsBatch() {
				tallies[batch].jobs++
			}
			if p.nodes[step.GetNode()].Route > 0 { // it is neither a batch nor a wait
				tallies[batch].queued += step.GetWaited().AsDuration()
			}
		}
	}
	for _, step := range steps {
		batches := around(step)
		if step.GetIsBatch() || len(batches) == 0 {
			continue
		}
		// An item's batch has waited for the other items, so an outer batch is blamed too, unless it has other jobs on the path.
		inner := tallies[batches[0]]
		for _, batch := range batches {
			if outer := tallies[batch]; inner.queued > inner.total/2 && outer.jobs == inner.jobs {
				outer.isBlamed = true
			}
		}
	}
	shares := map[int32]time.Duration{}
	for _, step := range steps {
		blamed := step.GetNode()
		for _, batch := range around(step) {
			if tallies[batch].isBlamed {
				blamed = batch
			}
		}
		shares[blamed] += timeOf(step)
	}
	for _, step := range slices.Backward(steps) { // a node with several steps has its share in the last one
		step.Share = durationpb.New(shares[step.GetNode()])
		delete(shares, step.GetNode())
	}
}
