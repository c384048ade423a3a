package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// maxStartedRunsDescribed is how many started runs get a line of their own.
const maxStartedRunsDescribed = 10

// removesWork reports whether the change is a cancel or a delete.
func (c *change) removesWork() bool {
	return c.action == heddlev1.Action_ACTION_CANCEL || c.action == heddlev1.Action_ACTION_DELETE
}

// addStartedRuns adds the started runs of one count or plan to a sum.
func addStartedRuns(sum *heddlev1.OperationServiceCountResponse, started *heddlev1.StartedRuns) {
	if started == nil {
		return
	}
	if sum.StartedRuns == nil {
		sum.StartedRuns = &heddlev1.StartedRuns{}
	}
	proto.Merge(sum.StartedRuns, started)
}

// findStartedRuns returns the runs that a cancel or delete leaves behind. For ids it asks for the plans, which is quicker than a count.
func (c *change) findStartedRuns(ctx context.Context, pl *changePlan) (*heddlev1.StartedRuns, error) {
	if pl.usesOperations {
		n, err := c.count(ctx, pl)
		return n.GetStartedRuns(), err
	}
	plans, err := c.readEnginePlans(ctx, pl)
	if err == nil || dial.NoAnswer(err) || ctx.Err() != nil {
		return c.sumOfPlans(pl, plans).GetStartedRuns(), err
	}
	if !isDenied(err) { // advice must not hold up a cancel, and the command itself says what it is denied
		c.p.say("could not search for runs started by the selected work: " + c.p.engine.Explain(err).Error())
	}
	return nil, nil
}

// sayStartedRuns says which runs a cancel or delete leaves behind, and how to include them.
func (c *change) sayStartedRuns(ctx context.Context, pl *changePlan) error {
	if !c.removesWork() {
		return nil
	}
	started, err := c.findStartedRuns(ctx, pl)
	if err != nil {
		return err
	}
	isListed := map[string]bool{}
	for _, s := range pl.named {
		isListed[s.node.workflow] = true
	}
	var runs []*heddlev1.StartedRun
	for _, run := range started.GetRuns() {
		if !isListed[run.GetId()] {
			isListed[run.GetId()] = true
			runs = append(runs, run)
		}
	}
	if len(runs) > 0 {
		c.p.say(fmt.Sprintf("the command does not affect %s started by the selected work:", english.Count(len(runs), "run")))
		c.p.say(mapped(runs[:min(len(runs), maxStartedRunsDescribed)], describeStartedRun)...)
		c.sayHowToInclude(runs)
	}
	if started.GetMore() {
		c.p.say("cannot list all runs started by the selected jobs, because too many jobs are selected; select fewer jobs at a time, for example with a created: filter")
	}
	return nil
}

func describeStartedRun(run *heddlev1.StartedRun) string {
	text := "  " + run.GetId() + "  " + run.GetKind()
	if run.GetUnique() != "" {
		text += fmt.Sprintf(", with the unique key %q", run.GetUnique())
	}
	return text
}

// sayHowToInclude prints the commands for started runs. It names every id, since nothing leads to them once their
// starters are deleted. Runs with a unique key get a command of their own, because they may do the work of others too.
func (c *change) sayHowToInclude(runs []*heddlev1.StartedRun) {
	var own, shared []string
	for _, run := range runs {
		if run.GetUnique() == "" {
			own = append(own, run.GetId())
		} else {
			shared = append(shared, run.GetId())
		}
	}
	if len(own) > 0 {
		c.p.say("to include them: " + c.p.commandLine(append([]string{c.name}, own...)...))
	}
	if len(shared) > 0 {
		c.p.say("runs with a unique key may be shared with other callers that still need them; to include them anyway: " + c.p.commandLine(append([]string{c.name}, shared...)...))
	}
	if c.action == heddlev1.Action_ACTION_DELETE && slices.ContainsFunc(runs, (*heddlev1.StartedRun).GetOpen) {
		c.p.say("some of these runs have not finished; cancel those first")
	}
}

// checkNothingLeft names the runs that a delete has left behind, and returns an error if there are any. It counts again,
// because runs may have finished or reopened since the plan.
func (c *change) checkNothingLeft(ctx context.Context, pl *changePlan, done []*heddlev1.Operation) error {
	hasSkippedJobs := slices.ContainsFunc(done, func(op *heddlev1.Operation) bool { return op.GetPassedOver() > 0 })
	if c.action != heddlev1.Action_ACTION_DELETE || (!hasSkippedJobs && pl.counted.GetPassedOver() == 0) {
		return nil
	}
	left, err := c.countSelections(ctx, pl)
	if err != nil {
		return err
	}
	c.p.say(left.GetNotes()...)
	if left.GetPassedOver() == 0 && left.GetJobs() > 0 {
		return errors.New("the deletion is incomplete, because matching work has finished in the meantime; repeat the command")
	}
	return c.leftBehindError(left.GetPassedOver())
}

// leftBehindError returns the error for a delete that skips so many matching jobs, or nil if the change is no such delete.
func (c *change) leftBehindError(jobs int64) error {
	if c.action != heddlev1.Action_ACTION_DELETE || jobs == 0 {
		return nil
	}
	return fmt.Errorf("the deletion is incomplete: the runs named above keep %s", english.Count(jobs, "matching job"))
}
