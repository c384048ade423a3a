package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const answerReplacedText = "its result was replaced, and the flow will read the new result"

// dismissal is one run of heddle dismiss.
type dismissal struct {
	change
	result string
}

func (p *program) dismissCommand() *cobra.Command {
	d := &dismissal{change: change{p: p, action: heddlev1.Action_ACTION_DISMISS, verb: "dismiss", pastTense: "dismissed", allowedStates: failedOrCancelled, defaultStates: failedOrCancelled[:1], onlyJobs: true}}
	d.prepare = d.checkFlags
	d.checkCallPath = d.requireResult
	d.buildRequest = d.dismissRequest
	d.sendRequest = d.send
	d.hints = func(count *heddlev1.OperationServiceCountResponse, _ bool) []string {
		if count.GetRetryWarning() == "" {
			return nil
		}
		return []string{p.laterFailuresAdvice()}
	}
	d.review = func(_ context.Context, pl *changePlan) error {
		if d.result != "" && (pl.usesOperations || len(pl.named) != 1) {
			return usageErrorf("--result is for one job or step; give its ID, as in 01a28975-6c14/invoice")
		}
		if slices.ContainsFunc(pl.selections, func(sel *heddlev1.Selection) bool { return sel.GetFilter().GetStuck() }) {
			return usageErrorf("stuck flows can only be dismissed by ID; dismissing a flow skips any undo functions that were removed from its code; to dismiss all of them: %s | %s",
				p.commandLine("list", "problem:stuck", "-q"), p.commandLine("dismiss", "-"))
		}
		return nil
	}
	cmd := d.completeCommand(&cobra.Command{
		Short: "treat failed jobs as succeeded or skipped, or unblock a stuck flow",
		Long: `Treats failed jobs as succeeded without running them again, so that the jobs that depend on them can
continue. The ID of a batch or workflow selects its failed jobs. To include cancelled jobs, add
--state failed,cancelled. The admin page calls this "Count as succeeded".

With --skip, the jobs end as if their handlers had skipped them instead. The jobs that need their
success never start, and the run continues without those items. The admin page calls this "Skip this
item". It is refused while a job that handles the failure is unfinished or has failed.

A selection omits producers, because their batches would succeed without the missing jobs. To
dismiss one, pass its own path or ID, or add --include-omitted.

On-failure jobs that are still waiting to run after a dismissed job are skipped. While one is
running, the command is refused.

` + despiteHelp + `

The command can also unblock a stuck flow. If the flow cannot decode the stored result of a step,
child or Map job, pass the path of that call and a new result in --result. If the flow is stuck
because undo functions are missing from its code, pass the flow's ID. The flow then runs only the
undo functions that it still has.`,
		Example: `heddle dismiss 01a28975-77c2/welcome --note 'sent by hand'
heddle dismiss 01a28975-77c2/customers/42 --skip
heddle dismiss kind:smtp 'error:no such user'
heddle dismiss 01a28975-6c14/invoice --result '"invoices/17.pdf"'`,
		SuggestFor: []string{"skip", "ignore", "resolve", "waive"},
	})
	cmd.Flags().StringVar(&d.result, "result", "", "the result of the job or step, as `JSON`")
	cmd.Flags().BoolVar(&d.skip, "skip", false, "count the jobs as skipped, so that the jobs after them never start")
	cmd.Flags().BoolVar(&d.includeOmitted, "include-omitted", false, "also dismiss the selected producers")
	d.addDespiteFlag(cmd)
	return cmd
}

func (d *dismissal) checkFlags() error {
	switch {
	case d.result != "" && !json.Valid([]byte(d.result)):
		return usageErrorf(`--result: %.100q is not JSON; put a string in double quotes, as in '"paid"'`, d.result)
	case d.skip && d.result != "":
		return usageErrorf("a skipped job has no result; use --skip or --result, not both")
	case d.skip && d.includeOmitted:
		return usageErrorf("a producer cannot be skipped; use --skip or --include-omitted, not both")
	case d.skip:
		d.verb, d.pastTense, d.checkCallPath = "skip", "skipped", nil
	}
	return nil
}

// requireResult lets a path name a step or a job of a Map only with --result. Without it, a slip would erase an answer.
func (d *dismissal) requireResult(notFound error) error {
	if d.result == "" {
		return fmt.Errorf("%s; if you mean a step or a Map job, pass its new result with --result", d.p.engine.Explain(notFound).Error())
	}
	return nil
}

func (d *dismissal) dismissRequest(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
	req := &heddlev1.DismissRequest{WorkflowId: s.node.workflow, Path: s.callPath, Note: d.note, ResultJson: d.result, Despite: d.despite, Skip: d.skip}
	if s.callPath == "" {
		req.Node = s.jobNode().number
	}
	return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Dismiss{Dismiss: req}}, nil
}

// send dismisses a job, a step or a job of a Map.
func (d *dismissal) send(ctx context.Context, s snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
	text := "dismissed; it now counts as succeeded"
	if d.skip {
		text = "skipped; the jobs that need its success will not start"
	}
	switch {
	case s.callPath != "":
		text = "dismissed; the flow will use the result that you supplied"
	case s.state == heddlev1.State_STATE_SUCCEEDED:
		text = answerReplacedText
	case !s.ended:
		text = `the missing undo functions are skipped; the flow runs the remaining ones, and finishes with the compensation status "undo skipped"`
	case s.jobOrRun.GetMarkOpen():
		text += "; its compensation may be incomplete, so it is listed as a problem until you run: " + d.p.commandLine("dismiss-mark", d.p.nameOfSnapshot(s))
	}
	return describeResponse(d.e.Workflows.Dismiss(ctx, connect.NewRequest(command.GetDismiss())))(text)
}

func (p *program) dismissMarkCommand() *cobra.Command {
	c := &change{
		p: p, action: heddlev1.Action_ACTION_DISMISS_MARK, name: "dismiss-mark", verb: "dismiss", pastTense: "dismissed", noun: "mark", onlyJobs: true,
		allowedStates: slices.Concat(openStates, failedOrCancelled, []heddlev1.State{heddlev1.State_STATE_SUCCEEDED}),
	}
	c.buildRequest = func(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
		return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_DismissMark{DismissMark: &heddlev1.DismissMarkRequest{
			WorkflowId: s.node.workflow, Node: s.jobNode().number, Note: c.note,
		}}}, nil
	}
	c.sendRequest = func(ctx context.Context, _ snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
		return describeResponse(c.e.Workflows.DismissMark(ctx, connect.NewRequest(command.GetDismissMark())))("the compensation status (mark) is dismissed, and is no longer listed as a problem")
	}
	return c.completeCommand(&cobra.Command{
		Short: "resolve flows whose compensation is incomplete",
		Long: `Records that someone has cleaned up after a flow whose compensation failed, was skipped or is
uncertain. The flow keeps its outcome and its compensation status (mark), but is no longer listed as
a problem, and retention can delete it.

The ID of a batch or workflow selects all of its flows with incomplete compensation. The admin page
calls this "Resolve".`,
		Example: `heddle dismiss-mark 01a28975-f35a --note 'refunded by hand'
heddle dismiss-mark kind:flow:sell undo:unsure`,
	})
}
