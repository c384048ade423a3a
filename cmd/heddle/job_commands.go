package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// describeResponse adapts the results of a call to change.sendRequest. The returned function takes the sentence for a
// success.
func describeResponse[T any](res *connect.Response[T], err error) func(text string) (proto.Message, string, error) {
	return func(text string) (proto.Message, string, error) {
		if err != nil {
			return nil, "", err
		}
		message, _ := any(res.Msg).(proto.Message) // every response is a proto.Message
		return message, text, nil
	}
}

var openStates = []heddlev1.State{
	heddlev1.State_STATE_BLOCKED, heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_RETRYABLE,
}

func (p *program) cancelCommand() *cobra.Command {
	c := &change{p: p, action: heddlev1.Action_ACTION_CANCEL, verb: "cancel", pastTense: "cancelled", allowedStates: openStates}
	c.buildRequest = func(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
		return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Cancel{Cancel: &heddlev1.CancelRequest{
			WorkflowId: s.node.workflow, Node: s.node.numberOrRoot(), Force: c.force, Note: c.note,
		}}}, nil
	}
	c.sendRequest = func(ctx context.Context, s snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
		if s.ended && s.node.number > 0 && s.jobOrRun != nil {
			// A large retry may not have reached the job yet. The plan waits for that.
			planOrNil(ctx, c.e, command)
			var err error
			s, err = readSnapshot(ctx, c.e, s.node, 0)
			if err != nil {
				return nil, "", err
			}
		}
		if s.ended {
			return nil, "", fmt.Errorf("it has already finished: %s; nothing was changed", stateName(s.state))
		}
		res, err := c.e.Workflows.Cancel(ctx, connect.NewRequest(command.GetCancel()))
		if err != nil {
			return nil, "", err
		}
		if why := res.Msg.GetTooLate(); why != "" && res.Msg.GetStoppingFlows() == 0 {
			return res.Msg, "nothing was cancelled: " + why, nil
		}
		return res.Msg, p.cancelText(ctx, c.e, s, res.Msg), nil
	}
	c.review = func(_ context.Context, pl *changePlan) error {
		pl.warnings = p.leaveOutAdvice(c.words, pl)
		return nil
	}
	c.afterwards = func(ctx context.Context, pl *changePlan) error {
		if pl.usesOperations && !c.force {
			p.sayIfFlowsAreStopping(ctx, c.e, pl)
		}
		return nil
	}
	cmd := c.completeCommand(&cobra.Command{
		Short: "cancel unfinished jobs, batches or workflows",
		Long: `Cancels a workflow, a batch or individual jobs. Running jobs are asked to stop. You can run
cancelled jobs later with "heddle retry".

A cancelled flow finishes only after its undo functions (compensation) have run. If the flow is
stuck, the cancellation may have to wait, and the command reports this.

A search for only a tag: or tenant: cancels the whole workflows that have it. Separate runs that the
cancelled work started, such as with Detach, are listed but keep running. A run that is queued
behind the unique key of a cancelled run is also listed, and starts next. To cancel a queued run,
pass its full ID.

--force skips cleanup jobs and the undo functions of flows, including flows inside a workflow. For
example, a payment is then not refunded. The audit log records the forced cancellation, and the
affected flows get the compensation status "undo skipped".`,
		Example: `heddle cancel 01a28975-0b31 --note 'wrong list'
heddle cancel queue:bulk --state available --dry-run`,
		SuggestFor: []string{"stop", "kill", "abort", "terminate"},
	})
	cmd.Flags().BoolVar(&c.force, "force", false, "skip cleanup jobs and the undo functions of flows, so that no completed work is reverted")
	return cmd
}

func (p *program) triggerCommand() *cobra.Command {
	c := &change{
		p: p, action: heddlev1.Action_ACTION_RUN_NOW, verb: "trigger", pastTense: "triggered", onlyJobs: true,
		defaultStates: []heddlev1.State{heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_RETRYABLE},
		allowedStates: []heddlev1.State{heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_RETRYABLE, heddlev1.State_STATE_BLOCKED},
	}
	c.buildRequest = func(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
		return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_RunNow{RunNow: &heddlev1.JobServiceRunNowRequest{Id: s.jobNode().String()}}}, nil
	}
	c.sendRequest = func(ctx context.Context, s snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
		res, err := c.e.Jobs.Get(ctx, connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: s.jobNode().String()}))
		if err != nil {
			return nil, "", err
		}
		if verb := map[string]string{builtin.SignalKind: "signal", builtin.ApprovalKind: "approve"}[res.Msg.GetJob().GetKind()]; verb != "" && !s.ended {
			return nil, "", fmt.Errorf("cannot trigger this node: it is waiting for an event, not for a time; to end the wait: %s", p.commandLine(verb, cmp.Or(s.typedKey, p.shortID(s.jobNode().String()))))
		}
		text := "it is due now"
		if res.Msg.GetJob().GetState() == heddlev1.State_STATE_BLOCKED {
			text = "the flow wakes up now, and any steps or child jobs that are waiting to retry run immediately; sleeps are not shortened"
		}
		return describeResponse(c.e.Jobs.RunNow(ctx, connect.NewRequest(command.GetRunNow())))(text)
	}
	c.review = func(ctx context.Context, pl *changePlan) error {
		if c.dryRun {
			p.sayIfFlowOnlyWakes(ctx, c.e, pl.named)
		}
		if pl.usesOperations || c.dryRun {
			return nil
		}
		// Only the plan for a sleep has a note. A terminal asks then, and scripts go on as they always have.
		plans, err := c.readEnginePlans(ctx, pl)
		notes := slices.Concat(mapped(plans, (*heddlev1.Plan).GetNotes)...)
		pl.needsConfirmation = len(notes) > 0 && p.canAsk && !c.yes
		if !pl.needsConfirmation {
			pl.warnings = notes
		}
		return err
	}
	return c.completeCommand(&cobra.Command{
		Short: "run scheduled or retrying jobs now",
		Long: `Makes jobs due immediately if they are scheduled for later or are waiting to retry. The ID of a
batch or workflow selects its jobs. The admin page calls this "Run now".

For a flow, the command wakes the flow and starts the next attempt of any failing step or child job.
Use this to make a waiting flow pick up newly deployed code. It does not shorten a sleep in a flow.

For a sleep node in a workflow graph, pass the node's ID to end the sleep early. The command shows
what would start, and asks for confirmation. The admin page calls this "End the sleep now".`,
		Example: "heddle trigger 01a28975-5e08\nheddle trigger kind:smtp --state retryable",
	})
}

func (p *program) deleteCommand() *cobra.Command {
	c := &change{p: p, action: heddlev1.Action_ACTION_DELETE, verb: "delete", pastTense: "deleted", allowedStates: []heddlev1.State{
		heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_SKIPPED,
	}}
	c.review = func(ctx context.Context, pl *changePlan) error {
		pl.needsConfirmation = true
		for _, sel := range pl.selections {
			sel.WholeFlows = true
		}
		for _, s := range pl.named {
			res, err := c.e.Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: s.node.workflow}))
			if err != nil {
				return err
			}
			switch w, id := res.Msg.GetWorkflow(), p.shortID(s.node.workflow); {
			case s.node.number > 1 || s.node.number == 1 && !isLoneJob(w):
				return usageErrorf("%s is part of a workflow, which can only be deleted as a whole: %s", s.node, p.commandLine("delete", id))
			case !hasEnded(w.GetState()):
				return fmt.Errorf("%s has not finished; cancel it first: %s", id, p.commandLine("cancel", id))
			case series.IsKey(w.GetUnique()):
				pl.warnings = append(pl.warnings, "the series still remembers that it ran this row, and will not start it again; to allow that: "+p.commandLine("free", "SERIES", "ID"))
			case w.GetUnique() != "":
				pl.warnings = append(pl.warnings, fmt.Sprintf("deleting %s frees its unique key %q, so the same work can run again", cmp.Or(w.GetName(), id), w.GetUnique()))
				shared, err := keyHadOtherRuns(ctx, c.e, w)
				switch {
				case isDenied(err):
					pl.warnings = append(pl.warnings, "other runs with the same unique key, if any, are not deleted; this token is not allowed to list them")
				case err != nil:
					return err
				case shared:
					pl.warnings = append(pl.warnings, "other runs used the same unique key, and are not deleted; to delete all of them: "+p.commandLine("delete", "unique:"+w.GetUnique()))
				}
			}
		}
		n, err := c.count(ctx, pl)
		if marks := n.GetOpenMarks(); marks > 0 {
			pl.warnings = append(pl.warnings, fmt.Sprintf("this deletes %s whose compensation may be incomplete; to list such flows: %s",
				english.Count(marks, "flow"), p.commandLine("list", "problem:mark")))
		}
		return err
	}
	c.buildRequest = func(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
		return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Delete{Delete: &heddlev1.DeleteRequest{WorkflowId: s.node.workflow, WholeFlow: true}}}, nil
	}
	c.sendRequest = func(ctx context.Context, _ snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
		res, err := c.e.Workflows.Delete(ctx, connect.NewRequest(command.GetDelete()))
		if err == nil && res.Msg.GetRuns() > 1 {
			return res.Msg, "deleted " + english.Count(res.Msg.GetRuns(), "run"), nil
		}
		return describeResponse(res, err)("deleted")
	}
	return c.completeCommand(&cobra.Command{
		Short: "delete finished work and its history",
		Long: `Deletes finished work and its history. This cannot be undone, so the command always asks for
confirmation.

A workflow is deleted as a whole, even if only one of its jobs matches. If you pass a flow's ID or
unique key, or if the search matches the flow's last run, all runs of that flow are deleted.

If matching jobs remain because their runs have not finished, the command names those runs and exits
with 1. Separate runs that the deleted work started, such as with Detach, are listed but not deleted.`,
		Example:    "heddle delete 01a28975-77c2\nheddle delete kind:http --state succeeded ended:..7d --dry-run",
		SuggestFor: []string{"rm", "remove", "purge"},
	})
}

// withRunOrSeries is withRunOrNode for a command that also takes the name of a series or a schedule.
func (p *program) withRunOrSeries(cmd *cobra.Command, doSeries func(ctx context.Context, e *dial.Engine, name string) (proto.Message, string, error),
	do func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error),
) *cobra.Command {
	forRun := p.withRunOrNode(cmd, do).RunE
	forRunOrSchedule := func(ctx context.Context, e *dial.Engine, word string) error {
		err := forRun(cmd, []string{word})
		schedule := word
		if isUnknownRun(err) {
			id, name, scheduleErr := p.latestRunOfSchedule(ctx, e, word)
			if id == "" {
				return cmp.Or(scheduleErr, err)
			}
			schedule, err = name, forRun(cmd, []string{id})
		} else if search.IsID(word) || !isNameOfSchedule(ctx, e, word) { // the unique key of its work may be its name
			return err
		}
		if cmd.Name() == "pause" {
			p.say("the schedule continues; to pause it: " + p.commandLine("schedule", "pause", schedule))
		} else {
			p.say("this does not change the schedule; to resume a paused one: " + p.commandLine("schedule", "resume", schedule))
		}
		return err
	}
	return p.withEngine(cmd, func(ctx context.Context, e *dial.Engine, args []string) error {
		if cmd.Flags().Changed("unique") {
			return forRun(cmd, args)
		}
		if !isNameOfSeries(ctx, e, args[0]) {
			return forRunOrSchedule(ctx, e, args[0])
		}
		answer, text, err := doSeries(ctx, e, args[0])
		if err != nil {
			return err
		}
		return p.printResult(answer, args[0], "%s: %s", output.Plain(args[0]), text)
	})
}

// withRunOrNode makes a command that changes what one id names.
func (p *program) withRunOrNode(cmd *cobra.Command, do func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error)) *cobra.Command {
	cmd.Args = namedArgs("ID")
	cmd.ValidArgsFunction = p.completeIDs()
	var unique bool
	addUniqueFlag(cmd, &unique)
	return p.withEngine(cmd, func(ctx context.Context, e *dial.Engine, args []string) (err error) {
		if unique {
			args[0], err = runOfKey(ctx, e, args[0])
			if err != nil {
				return err
			}
		}
		s, err := findSnapshot(ctx, e, args[0])
		if err != nil {
			return err
		}
		s.typedKey = typedKey(args[0])
		answer, text, err := do(ctx, e, s)
		if err != nil {
			return err
		}
		return p.printResult(answer, s.node.String(), "%s: %s", p.nameOfSnapshot(s), text)
	})
}

func (p *program) giveUpCommand() *cobra.Command {
	var note string
	cmd := p.withRunOrNode(&cobra.Command{
		Use:   "give-up ID",
		Short: "accept a failure, and remove it from the list of problems",
		Long: `Records that a failed run, batch or job will not be repaired. It stays failed, but the admin page's
overview no longer lists it as a problem.

If the failure is on hold (the jobs after it are waiting for a repair), the jobs that need it to
succeed are skipped, and the command lists the jobs that still start. If one batch of an open
workflow is on hold, you can pass just the workflow's ID.

The admin page calls this "Resolve".`,
		Example: "heddle give-up 01a28975-3a9f/tests --note 'next release'",
	}, func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error) {
		number, err := p.nodeToGiveUp(s)
		if err != nil {
			return nil, "", err
		}
		req := &heddlev1.GiveUpRequest{WorkflowId: s.node.workflow, Node: number, Note: note}
		p.say(giveUpNotes(ctx, e, req)...)
		res, err := e.Workflows.GiveUp(ctx, connect.NewRequest(req))
		if err == nil && len(res.Msg.GetNotes()) > 0 {
			return res.Msg, "given up. " + strings.Join(res.Msg.GetNotes(), " "), nil
		}
		return describeResponse(res, err)("given up; work that depends on its success is skipped, and the failure is no longer listed as a problem")
	})
	cmd.Flags().StringVar(&note, "note", "", "`reason` to record with the change")
	return cmd
}

// giveUpNotes returns the notes that say what would still start after a give-up.
func giveUpNotes(ctx context.Context, e *dial.Engine, req *heddlev1.GiveUpRequest) []string {
	return planOrNil(ctx, e, &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_GiveUp{GiveUp: req}}).GetNotes()
}

// nodeToGiveUp returns the number of the named node or, for an open workflow, that of its one batch on hold.
func (p *program) nodeToGiveUp(s snapshot) (int32, error) {
	if s.workflow == nil || s.ended {
		return s.node.numberOrRoot(), nil
	}
	var held []*heddlev1.Batch
	for _, b := range s.workflow.GetBatches() {
		if isHeld(b) {
			held = append(held, b)
		}
	}
	id := p.shortID(s.node.workflow)
	switch len(held) {
	case 0:
		return 0, fmt.Errorf("no batch of %s is on hold after a failure; to give up a job, add its path, as in %[1]s/tests", id)
	case 1:
		return held[0].GetNode(), nil
	}
	return 0, fmt.Errorf("several batches are on hold after a failure; name one of them:\n%s", strings.Join(mapped(held, func(b *heddlev1.Batch) string {
		return fmt.Sprintf("%s/%d  %s", id, b.GetNode(), b.GetPath())
	}), "\n"))
}

// requireOpenWorkflow returns an error for a part of a workflow, and for a workflow that has ended.
func (p *program) requireOpenWorkflow(s snapshot, verb string) error {
	if s.workflow == nil {
		return usageErrorf("only a whole workflow can %s: %s", verb, p.commandLine(verb, p.shortID(s.node.workflow)))
	} else if s.ended {
		return fmt.Errorf("%s has already finished: %s", p.nameOfSnapshot(s), stateName(s.state))
	}
	return nil
}

func (p *program) pauseCommand() *cobra.Command {
	return p.withRunOrSeries(&cobra.Command{
		Use:   "pause ID",
		Short: "pause a workflow or series",
		Long: `Pauses a workflow. Running jobs finish, and no other jobs start.

ID can also be the name of a series (a workflow that runs once for each row of a growing list). The
pause then also applies to rows that start later. If the name is also the unique key of a run, the
command pauses that run instead.

The name of a schedule stands for its latest run. The schedule itself continues; to pause it, use
"heddle schedule pause".

To correct the emails of a paused campaign or series, edit its file and run
"heddle run FILE --replace".`,
		Example:    "heddle pause 01a28863-1f0e",
		SuggestFor: []string{"suspend", "hold"},
	}, p.pauseSeries, func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error) {
		if err := p.requireOpenWorkflow(s, "pause"); err != nil {
			return nil, "", err
		}
		return describeResponse(e.Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: s.node.workflow})))("paused; running jobs finish, and no others start")
	})
}

func (p *program) resumeCommand() *cobra.Command {
	return p.withRunOrSeries(&cobra.Command{
		Use:        "resume ID",
		Short:      "resume a paused workflow or series",
		Example:    "heddle resume 01a28863-1f0e",
		SuggestFor: []string{"continue", "unpause"},
	}, p.resumeSeries, func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error) {
		if err := p.requireOpenWorkflow(s, "resume"); err != nil {
			return nil, "", err
		}
		text := "resumed"
		if !s.workflow.GetPaused() {
			text = "it was not paused"
		}
		return describeResponse(e.Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: s.node.workflow})))(text)
	})
}

func (p *program) sealCommand() *cobra.Command {
	return p.withRunOrNode(&cobra.Command{
		Use:        "seal ID",
		Short:      "stop a batch or workflow from accepting new jobs, so that it can finish",
		Example:    "heddle seal 01a28975-3a9f/uploads",
		SuggestFor: []string{"close"},
	}, func(ctx context.Context, e *dial.Engine, s snapshot) (proto.Message, string, error) {
		return describeResponse(e.Workflows.Seal(ctx, connect.NewRequest(&heddlev1.SealRequest{
			WorkflowId: s.node.workflow, Node: s.node.numberOrRoot(),
		})))("sealed; it finishes when everything already in it has finished")
	})
}

// planOrNil returns the plan of one command, or nil after any error. It is for remarks that may be left out.
func planOrNil(ctx context.Context, e *dial.Engine, command *heddlev1.PlannedCommand) *heddlev1.Plan {
	res, err := e.Operations.Plan(ctx, connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{command}}))
	if err != nil || len(res.Msg.GetPlans()) == 0 {
		return nil
	}
	return res.Msg.GetPlans()[0]
}

// sayIfFlowOnlyWakes says what a trigger would do if the first thing that it names is a waiting flow. The plan only counts that.
func (p *program) sayIfFlowOnlyWakes(ctx context.Context, e *dial.Engine, named []snapshot) {
	if len(named) == 0 {
		return
	}
	if job, err := getJob(ctx, e, named[0].jobNode()); err == nil && isWaitingFlow(job) {
		p.say("a waiting flow would only wake up and retry its failing steps and child jobs; its sleeps and signal waits would not be shortened")
	}
}

func isWaitingFlow(j *heddlev1.Job) bool {
	return j.GetState() == heddlev1.State_STATE_BLOCKED && strings.HasPrefix(j.GetKind(), flow.Prefix)
}
