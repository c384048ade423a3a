package main

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/campaign/report"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/text/english"
)

var failedOrCancelled = []heddlev1.State{heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED}

// restartableStates are the states of the flows that --from applies to.
var restartableStates = slices.Concat(openStates, failedOrCancelled, []heddlev1.State{heddlev1.State_STATE_SUCCEEDED})

// retryChange is one run of heddle retry.
type retryChange struct {
	change
	fresh, skipDelivered, wait bool
	followOptions              followOptions
	followsRun                 bool // --wait follows the whole run, and not only the named node
	args                       string
	set                        []string
}

func (p *program) retryCommand() *cobra.Command {
	r := &retryChange{change: change{p: p, action: heddlev1.Action_ACTION_RETRY, verb: "retry", pastTense: "retried", defaultStates: failedOrCancelled}}
	r.allowedStates = append(slices.Clone(failedOrCancelled), heddlev1.State_STATE_SKIPPED)
	r.prepare = r.checkFlags
	r.checkCallPath = r.requireDownstream
	r.review = r.reviewPlan
	r.hints = r.hintsFor
	r.afterwards = r.followIfWaiting
	r.buildRequest, r.sendRequest = r.retryRequest, r.send
	cmd := r.completeCommand(&cobra.Command{
		Short: "run failed or cancelled jobs again",
		Long: `Runs failed or cancelled jobs again, with a full set of attempts. Jobs that were skipped because of
them go back to waiting. Retried jobs keep their idempotency keys. To repeat work that succeeded,
use "heddle rerun". The name of a schedule stands for its latest run.

A retry omits emails that may have been delivered, and jobs that somebody has resolved or cancelled
individually. To retry such a job, pass its own path or ID, or add --include-omitted. The search
terms resolved:yes and --state cancelled also select resolved jobs.

After an outage, use --recommended. It retries the failures that keep a run from succeeding, and
failed compensation and cleanup. It also omits tolerated failures and all cancelled work.

` + despiteHelp + `

The jobs that you select in one run are retried together, and wait for unfinished upstream work. A
job whose start condition no longer holds, such as the rollback of a deploy that has now succeeded,
is skipped. To run it anyway, pass its own path or ID, or select it with --state skipped.

If some of the jobs are emails that may already have been delivered, the command shows how many and
asks for confirmation; a script needs --yes to send them again.

To retry only the failures in a batch that a flow started, pass the path of the batch or of one
member. This works even after the flow has continued or finished.

--from resets flows to an earlier call. The stored results of that call and all later calls are
discarded, and the flow runs again from there. No undo functions run first. You can reset finished
flows, even successful ones, and open flows, whose unfinished calls are cancelled. With IDs alone,
each flow is reset to its first call with that name; with search terms or --state, to its last.`,
		Example: `heddle retry 01a28975-77c2 --recommended
heddle retry 01a28975-77c2 --include-omitted --dry-run
heddle retry kind:ship error:timeout ended:2h --despite alert
heddle retry kind:flow:sell at:label --from label --dry-run`,
		SuggestFor: []string{"restart", "resend"},
	})
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("from") && r.fromCall == "" {
			return usageErrorf("--from is empty; give the name of a step or child job")
		}
		return nil
	}
	flags := cmd.Flags()
	flags.BoolVar(&r.recommended, "recommended", false, "retry only the failures that keep a run from succeeding, and failed compensation and cleanup")
	flags.BoolVar(&r.skipDelivered, "skip-delivered", false, "omit emails that may already have been delivered, even if you pass their own IDs")
	flags.BoolVar(&r.includeOmitted, "include-omitted", false, "also retry emails that may already have been delivered, and resolved jobs")
	r.addDespiteFlag(cmd)
	flags.BoolVar(&r.downstream, "downstream", false, "also repeat downstream jobs that have already run")
	flags.StringVar(&r.fromCall, "from", "", "run flows again from this `call`: the name of a step or child job")
	flags.BoolVar(&r.fresh, "fresh", false, "discard stored step and call results, so that the steps and calls run again; needs IDs")
	flags.BoolVar(&r.wait, "wait", false, `watch the work until it finishes, like "heddle watch"; needs exactly one ID`)
	flags.Int32Var(&r.tryFirst, "try-first", 0, "retry `n` jobs first, as a test, and the remaining jobs only if the first ones succeed")
	flags.StringArrayVar(&r.set, "set", nil, "change a field of the arguments, as `KEY=VALUE` or KEY:=JSON; needs the ID of one job")
	flags.StringVar(&r.args, "args", "", "replace the arguments with this `JSON`; needs the ID of one job")
	addTimeoutFlag(cmd, &r.followOptions.timeout)
	return cmd
}

func (r *retryChange) checkFlags() error {
	repeatsOnPurpose := r.downstream || r.fresh || r.fromCall != ""
	if r.recommended && (repeatsOnPurpose || r.includeOmitted || r.args != "" || len(r.set) > 0) {
		return usageErrorf("--recommended cannot be combined with --include-omitted, --downstream, --fresh, --from, --args or --set")
	}
	if r.fromCall == "" {
		return nil
	}
	if r.fresh || r.skipDelivered || r.tryFirst != 0 || r.args != "" || len(r.set) > 0 {
		return usageErrorf("--from cannot be combined with --fresh, --skip-delivered, --try-first, --args or --set")
	}
	r.action = heddlev1.Action_ACTION_RETRY_FROM
	r.defaultStates = nil
	r.allowedStates = restartableStates
	return nil
}

// requireDownstream lets a path name a step or a message only with --downstream, since the calls after it run again too.
func (r *retryChange) requireDownstream(notFound error) error {
	if !r.downstream || r.fromCall != "" {
		return fmt.Errorf("%s; to run a flow again from a step or a message, name the flow and add --from with the name of that step or message", r.p.engine.Explain(notFound).Error())
	}
	return nil
}

func (r *retryChange) retryRequest(_ context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
	return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: &heddlev1.RetryRequest{
		WorkflowId: s.node.workflow, Node: s.node.numberOrRoot(), Path: s.callPath, FromCall: r.fromCall,
		Downstream: r.downstream, Fresh: r.fresh, Note: r.note,
		OtherNodes: r.nodesSentWith(s), Recommended: r.recommended, SkipInDoubt: r.skipInDoubt,
		IncludeOmitted: r.includeOmitted, Despite: r.despite,
	}}}, nil
}

func (r *retryChange) send(ctx context.Context, s snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
	if with := command.GetRetryWith(); with != nil {
		return describeResponse(r.e.Jobs.RetryWith(ctx, connect.NewRequest(with)))("retried with new arguments")
	}
	res, err := r.e.Workflows.Retry(ctx, connect.NewRequest(command.GetRetry()))
	if err != nil {
		return nil, "", err
	}
	return res.Msg, r.retriedText(s, res.Msg.GetJobs()), nil
}

// retriedText describes the retry of one ID.
func (c *change) retriedText(s snapshot, jobs int32) string {
	switch {
	case c.fromCall != "":
		return "it runs again from " + c.fromCall
	case s.callPath != "":
		return "the flow runs again from there"
	case jobs == 0:
		return "retried; no job runs again"
	}
	return "retried " + english.Count(jobs, "job")
}

// checkTargets rejects the flags that do not fit the selected work.
func (r *retryChange) checkTargets(pl *changePlan, changesArgs bool) error {
	switch {
	case r.args != "" && len(r.set) > 0:
		return usageErrorf("use --args or --set, not both")
	case changesArgs && (len(pl.named) != 1 || pl.named[0].hasMembers() || pl.usesOperations || r.skipDelivered || r.downstream):
		return usageErrorf("--args and --set need the ID of one job, and cannot be combined with --state, --try-first, --skip-delivered or --downstream")
	case r.wait && len(pl.named) != 1:
		return usageErrorf(`--wait needs exactly one ID; omit --wait, and check the jobs with "heddle list"`)
	case r.followOptions.timeout > 0 && !r.wait:
		return usageErrorf("--timeout needs --wait")
	case pl.usesOperations && slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.callPath != "" }):
		return usageErrorf("--try-first applies only to jobs, but you named a step or another flow call that is not a job")
	case r.fresh && (pl.usesOperations || r.skipDelivered):
		return usageErrorf("--fresh needs IDs, and cannot be combined with search terms, --state, --try-first or --skip-delivered")
	}
	return nil
}

func (r *retryChange) reviewPlan(ctx context.Context, pl *changePlan) error {
	if r.tryFirst != 0 {
		pl.usesOperations, pl.needsConfirmation = true, true
	}
	changesArgs := r.args != "" || len(r.set) > 0
	if err := r.checkTargets(pl, changesArgs); err != nil {
		return err
	}
	if r.fromCall != "" && pl.usesOperations {
		r.noun = "flow"
	}
	if changesArgs {
		r.buildRequest = r.requestWithOtherArgs
		if err := r.reviewOtherArgs(ctx, pl.named[0]); err != nil {
			return err
		}
	}
	if err := r.reviewRows(ctx, pl); err != nil {
		return err
	}
	r.skipInDoubt = r.skipDelivered && !r.recommended // the recommended repair omits those emails anyway
	if pl.usesOperations {
		return r.reviewOperations(ctx, pl)
	}
	return r.reviewRequests(ctx, pl)
}

// reviewRows warns about the rows that came from workflow files.
func (r *retryChange) reviewRows(ctx context.Context, pl *changePlan) error {
	if r.fromCall != "" {
		return nil // the plan names the calls that would be repeated
	}
	if err := r.reviewFiles(ctx, pl); err != nil {
		return err
	}
	if r.recommended {
		return nil // it reverts no cancellation
	}
	if err := r.reviewCancelledRows(ctx, pl); err != nil {
		return err
	}
	return r.warnOfSkippedWork(ctx, pl)
}

// reviewRequests prepares one request for each run, and reads the engine's plans for them.
func (r *retryChange) reviewRequests(ctx context.Context, pl *changePlan) error {
	r.mergeRequests(pl)
	_, err := r.readEnginePlans(ctx, pl)
	return err
}

// reviewOperations prepares one operation for each run, or none if the engine would omit every job.
func (r *retryChange) reviewOperations(ctx context.Context, pl *changePlan) error {
	if err := r.mergeSelections(ctx, pl); err != nil {
		return err
	}
	count, err := r.count(ctx, pl)
	if count.GetOmitted() > 0 && count.GetJobs()+count.GetRefusedRuns() == 0 && !count.GetMore() {
		pl.selections = nil
	}
	return err
}

// hintsFor names the flags and commands that go with the engine's notes.
func (r *retryChange) hintsFor(count *heddlev1.OperationServiceCountResponse, isPreview bool) (hints []string) {
	if r.recommended && count.GetOmitted() > 0 {
		hints = append(hints, "  to retry omitted jobs anyway, select them without --recommended")
	}
	keepsArgsAndSteps := !r.fresh && r.fromCall == "" && r.args == "" && len(r.set) == 0
	if count.GetInDoubt() > 0 && isPreview && keepsArgsAndSteps && !r.skipDelivered { // the flag does not omit what --downstream repeats
		hints = append(hints, "  to skip the "+mailsInDoubt+", add --skip-delivered")
	}
	if count.GetRetryWarning() == "" || r.downstream {
		return hints
	}
	if isPreview && keepsArgsAndSteps && !r.recommended {
		hints = append(hints, "  --downstream lets on-failure jobs run again at the next failure, but may repeat other work too")
	}
	return append(hints, r.p.laterFailuresAdvice())
}

// mailsInDoubt names the emails that a retry could send twice.
const mailsInDoubt = "emails that " + errcode.MayHaveBeenDelivered

// isInDoubt reports whether a job's email may have been delivered. That holds for the smtp jobs that the delivery report
// lists as in doubt, and for jobs of any kind whose error says so.
func (r *retryChange) isInDoubt(ctx context.Context, j *heddlev1.Job) (bool, error) {
	if doubt := errtext.MayHaveBeenDelivered(j); doubt || j.GetKind() != "smtp" {
		return doubt, nil
	}
	return report.InDoubt(ctx, r.e.Jobs, j)
}

func (r *retryChange) eachJob(ctx context.Context, f *heddlev1.JobFilter, wanted string, do func(*heddlev1.Job) error) error {
	return r.p.eachJobOf(ctx, r.e, f, wanted, do)
}

// followIfWaiting follows the work to its end if --wait is given.
func (r *retryChange) followIfWaiting(ctx context.Context, pl *changePlan) error {
	if !r.wait {
		return nil
	}
	followed := pl.named[0].node
	if r.followsRun {
		followed.number = wholeRun
	}
	if r.p.format == output.Table && !r.p.quiet {
		return r.p.watchToEnd(ctx, r.e, followed, r.followOptions)
	}
	s, err := r.p.follow(ctx, r.e, followed, r.followOptions) // this prints no result, since the retry has printed one
	if err != nil {
		return err
	}
	return r.p.errorUnlessSucceeded(s)
}
