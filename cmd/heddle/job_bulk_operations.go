package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// runOperations starts an operation for each selection in turn, waits for it, and prints the result.
func (c *change) runOperations(ctx context.Context, pl *changePlan) error {
	selections := pl.selections
	var all []*heddlev1.Operation
	for _, i := range c.orderOfChanges(len(selections), func(i int) string { return runOfSelection(selections[i]) }) {
		req := &heddlev1.OperationServiceStartRequest{
			Id: newID(), Action: c.action, Selection: selections[i], Note: c.note, Downstream: c.downstream, Force: c.force, TryFirst: c.tryFirst,
			FromCall: c.fromCall, Signal: c.signal, ValueJson: c.valueJSON, Recommended: c.recommended, SkipInDoubt: c.skipInDoubt,
			IncludeOmitted: c.includeOmitted, Despite: c.despite, Move: c.move, Skip: c.skip, Only: c.only, Unstarted: c.unstarted,
		}
		op, err := c.startOperation(ctx, req)
		if err != nil {
			return err
		}
		op, err = c.awaitOperation(ctx, op)
		if err != nil {
			c.p.say("the operation continues in the engine; to stop it: " + c.p.commandLine("operation", "stop", req.GetId()))
			return err
		}
		all = append(all, op)
		if op.GetStopRequested() {
			break
		}
	}
	if err := c.reportOperations(all, pl.counted.GetDespite()); err != nil {
		return err
	}
	return c.checkNothingLeft(ctx, pl, all)
}

func (c *change) startOperation(ctx context.Context, req *heddlev1.OperationServiceStartRequest) (*heddlev1.Operation, error) {
	return callWithID(ctx, c.p, func(repeat bool) (*heddlev1.Operation, error) {
		res, err := c.e.Operations.Start(ctx, connect.NewRequest(req))
		switch {
		case repeat && connect.CodeOf(err) == connect.CodeAlreadyExists: // an encrypted message differs in each request
			return &heddlev1.Operation{Id: req.GetId()}, nil
		case err != nil:
			return nil, err
		}
		return res.Msg.GetOperation(), nil
	})
}

func (c *change) awaitOperation(ctx context.Context, op *heddlev1.Operation) (*heddlev1.Operation, error) {
	line := c.p.progressLine()
	defer line.Clear()
	var o outage
	for wait := minPollInterval; op.GetFinishedAt() == nil; wait = min(2*wait, maxPollInterval) {
		text := fmt.Sprintf("%s of %s jobs", english.Number(op.GetDone()), atLeast(op.GetTotal(), op.GetMore()))
		if op.GetTrying() {
			text += "; waiting for the first jobs to finish"
		}
		if op.GetInTurn() {
			text += "; runs of the same schedule are repaired one at a time"
		}
		line.Show(text)
		if err := pace.Sleep(ctx, wait); err != nil {
			return nil, err
		}
		res, err := c.e.Operations.Get(ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: op.GetId()}))
		switch {
		case o.pauseIfUnanswered(ctx, line, err):
		case err != nil:
			return nil, err
		default:
			op = res.Msg.GetOperation()
		}
	}
	return op, nil
}

// reportOperations prints what the operations have done. It returns an error if one has failed, was stopped, or has refused
// a run. missingDespite has the names that their plan lacked.
func (c *change) reportOperations(all []*heddlev1.Operation, missingDespite []string) error {
	var changed, passedOver int64
	var faults []error
	var skipped []string
	for _, op := range all {
		changed = changed + op.GetChanged()
		passedOver = passedOver + op.GetPassedOver()
		skipped = append(skipped, op.GetSkipped()...)
		if op.GetFailed() > 0 {
			faults = append(faults, fmt.Errorf("%s could not be %s; the first error: %s", english.Count(op.GetFailed(), "job"), c.pastTense, op.GetError()))
		}
		if op.GetStopRequested() && op.GetStoppedBy() == "" && op.GetError() != "" {
			faults = append(faults, errors.New(op.GetError()))
		} else if op.GetStopRequested() {
			faults = append(faults, fmt.Errorf("%s stopped the operation after %s of %s jobs", op.GetStoppedBy(), english.Number(op.GetDone()), atLeast(op.GetTotal(), op.GetMore())))
		}
	}
	switch refusal := c.refusalOfRuns(all, missingDespite); {
	case refusal != nil:
		faults = append(faults, refusal)
	case changed > 0 || passedOver == 0:
	case c.action == heddlev1.Action_ACTION_RETRY:
		faults = append(faults, errors.New("nothing was retried; if the jobs are in a cancelled workflow or batch, retry the workflow or batch by its ID"))
	case c.fromCall != "" || c.signal != "" || c.action == heddlev1.Action_ACTION_DISMISS || c.action == heddlev1.Action_ACTION_RERUN:
		faults = append(faults, errors.New("nothing was changed"))
	}
	text := c.pastTense + " " + english.Count(changed, cmp.Or(c.noun, "job"))
	if passedOver > 0 {
		text += "; it did not apply to " + english.Number(passedOver)
		if c.action == heddlev1.Action_ACTION_CANCEL && !c.force {
			text += " (jobs that were already cancelled, or that do cleanup or compensation; to cancel cleanup and compensation too, add --force)"
		}
	} else if changed == 0 && len(faults) == 0 && (c.move == nil || len(all) == 0) { // a move may also change an empty batch
		text = fmt.Sprintf("no matching %s can be %s; nothing was changed", cmp.Or(c.noun, "job"), c.pastTense)
		if c.skip {
			text += "; to skip a job that has not failed, cancel the job if it is unfinished, and then pass its own path"
		}
		defer c.p.sayIfTakenForKind(c.words)
	}
	if len(skipped) > 0 {
		command := c.p.restartCommand(all[0], skipped)
		if c.downstream {
			command += " --downstream"
		}
		if c.yes {
			command += " --yes"
		}
		defer c.p.say(fmt.Sprintf("skipped %s; repeating this command would restart the other flows again", skippedFlowsText(skipped)),
			"  to restart only the skipped flows: "+command)
	}
	if c.p.quiet {
		return errors.Join(append(faults, printIDs(c.p, all, (*heddlev1.Operation).GetId))...)
	}
	return errors.Join(append(faults, c.p.printResult(&heddlev1.OperationServiceListResponse{Operations: all}, "", "%s", text))...)
}
