package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// updatePollInterval is how often the command asks whether the engine has finished with large batches.
const updatePollInterval = time.Second

// followLargeBatches waits on a terminal until the engine has carried a change through the large batches of one
// run. Elsewhere, it only says that the engine is still working. The change does not depend on this, so errors are ignored.
func (c *change) followLargeBatches(ctx context.Context, pl *changePlan) {
	if len(pl.named) != 1 || c.p.quiet || c.action == heddlev1.Action_ACTION_DELETE {
		return
	}
	if s := pl.named[0]; s.workflow != nil && s.workflow.GetNodes() <= dag.CascadeLimit {
		return
	}
	if plan := pl.enginePlanOf(pl.named[0]); (c.skip || c.only) && !plan.GetMore() && plan.GetJobs() <= dag.CascadeLimit {
		return // counting a large run would take longer than the repair of one item
	}
	id := pl.named[0].node.workflow
	line := c.p.progressLine()
	defer line.Clear()
	for {
		if runOrNil(ctx, c.e, id).GetMembersToUpdate() == 0 {
			return
		}
		const text = "the engine is still updating the run's jobs"
		if !c.p.canAsk {
			c.p.say(text + "; to see the progress: " + c.p.commandLine("show", c.p.shortID(id)))
			return
		}
		line.Show(text + "; it continues if you press Ctrl+C")
		if pace.Sleep(ctx, updatePollInterval) != nil {
			return
		}
	}
}

// awaitTurn waits for the end of the scheduled run that blocks the retry or rerun of s, and reports whether it waited.
// refusal is the error of that command, and may be nil.
func (c *change) awaitTurn(ctx context.Context, s snapshot, refusal error) bool {
	refused, ok := errors.AsType[*connect.Error](refusal)
	if !ok || refused.Code() != connect.CodeFailedPrecondition {
		return false
	}
	other := refused.Meta().Get(header.BlockedBy)
	if other == "" || slices.Contains(c.awaitedRuns, other) { // a run may keep its unique key after its end
		return false
	}
	if runOrNil(ctx, c.e, other).GetSchedule() == "" { // outside a schedule, the unique key is meant to refuse the second run
		return false
	}
	c.awaitedRuns = append(c.awaitedRuns, other)
	c.p.say(fmt.Sprintf("%s must wait until %s has finished; keep this command running, or the waiting run will not be %s", c.p.nameOfSnapshot(s), c.p.shortID(other), c.pastTense))
	for {
		run, err := readSnapshot(ctx, c.e, node{other, wholeRun}, maxPollInterval)
		if run.ended && run.state != heddlev1.State_STATE_SUCCEEDED {
			c.p.say(fmt.Sprintf("%s finished as %s; to see why: %s", c.p.shortID(other), stateName(run.state), c.p.commandLine("show", c.p.shortID(other))))
		}
		if err != nil || run.ended {
			return err == nil
		}
	}
}

// sortByFireTimes rearranges an order of the named nodes, so that scheduled runs come in the order of their times.
// A backfilled run is younger than the runs of later times.
func (c *change) sortByFireTimes(ctx context.Context, named []snapshot, order []int) {
	runs := map[string]*heddlev1.Workflow{}
	var places []int // of the scheduled runs
	for place, i := range order {
		id := named[i].node.workflow
		run, isKnown := runs[id]
		if !isKnown {
			run = named[i].workflow
			if run == nil {
				run = runOrNil(ctx, c.e, id)
			}
			runs[id] = run
		}
		if run.GetSchedule() != "" {
			places = append(places, place)
		}
	}
	fireTime := func(i int) time.Time { return runs[named[i].node.workflow].GetFireTime().AsTime() }
	indexes := mapped(places, func(place int) int { return order[place] })
	slices.SortStableFunc(indexes, func(a, b int) int { return fireTime(a).Compare(fireTime(b)) })
	for n, place := range places {
		order[place] = indexes[n]
	}
}

// runOrNil reads a run, and returns nil after any error.
func runOrNil(ctx context.Context, e *dial.Engine, id string) *heddlev1.Workflow {
	res, err := e.Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id}))
	if err != nil {
		return nil
	}
	return res.Msg.GetWorkflow()
}
