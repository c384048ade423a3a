package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// maxIDsPerOperation is how many ids an operation takes.
const maxIDsPerOperation = 10_000

var failedOrCancelled = []heddlev1.State{heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED}

// retryChange is one run of heddle retry.
type retryChange struct {
	change
	except                     []int32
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
	r.afterwards = r.followIfWaiting
	r.buildRequest, r.sendRequest = r.retryRequest, r.send
	cmd := r.completeCommand(&cobra.Command{
		Short: "run failed or cancelled jobs again",
		Long: `Runs failed or cancelled jobs again, with a full set of attempts. Jobs that were skipped because of
them go back to waiting. Retried jobs keep their idempotency keys. To repeat work that succeeded,
use "heddle rerun".

Retried jobs wait for unfinished upstream work. A job whose start condition no longer holds, such as
the rollback of a deploy that has now succeeded, is skipped. To run it anyway, pass its own path or
ID, or select it with --state skipped. You can also pass the path of a cancelled run's failed
cleanup job; the run stays cancelled.

If some of the jobs are emails that may already have been delivered, the command shows how many and
asks for confirmation. In a terminal, it also asks before it reverts a cancellation. It tells you if
retrying a failed flow would not repeat any of the flow's calls.

To retry only the failures in a batch that a flow started, pass the path of the batch or of one
member. This works even after the flow has continued or finished.

If you select several runs of a schedule that does not allow overlap, they are retried one at a
time.

--from resets flows to an earlier call. The stored results of that call and all later calls are
discarded, and the flow runs again from there. No undo functions run first. You can reset finished
flows, even successful ones, and open flows, whose unfinished calls are cancelled. With search
terms, each flow is reset to its last call with that name. In a terminal, the command asks before it
repeats work that succeeded.`,
		Example: `heddle retry 01a28975-77c2
heddle retry 01a28975-77c2 --skip-delivered --dry-run
heddle retry kind:smtp error:timeout ended:2h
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
	flags.BoolVar(&r.skipDelivered, "skip-delivered", false, "do not retry emails that may already have been delivered")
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
	r.repeatsOnPurpose = r.downstream || r.fresh || r.fromCall != ""
	if r.fromCall == "" {
		return nil
	}
	if r.fresh || r.skipDelivered || r.tryFirst != 0 || r.args != "" || len(r.set) > 0 {
		return usageErrorf("--from cannot be combined with --fresh, --skip-delivered, --try-first, --args or --set")
	}
	r.action = heddlev1.Action_ACTION_RETRY_FROM
	r.defaultStates = nil
	r.allowedStates = slices.Concat(openStates, failedOrCancelled, []heddlev1.State{heddlev1.State_STATE_SUCCEEDED})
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
		Downstream: r.downstream, Fresh: r.fresh, Note: r.note, Except: r.except,
	}}}, nil
}

func (r *retryChange) send(ctx context.Context, s snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
	if with := command.GetRetryWith(); with != nil {
		return describeResponse(r.e.Jobs.RetryWith(ctx, connect.NewRequest(with)))("retried with new arguments")
	}
	res, err := r.e.Workflows.Retry(ctx, connect.NewRequest(command.GetRetry()))
	switch {
	case err != nil:
		return nil, "", err
	case r.fromCall != "":
		return res.Msg, "it runs again from " + r.fromCall, nil
	case s.callPath != "":
		return res.Msg, "the flow runs again from there", nil
	case res.Msg.GetJobs() == 0:
		return res.Msg, "retried; no job runs again", nil
	}
	return res.Msg, "retried " + howMany(int64(res.Msg.GetJobs()), "job"), nil
}

func (r *retryChange) reviewPlan(ctx context.Context, pl *changePlan) error {
	if r.tryFirst != 0 {
		pl.usesOperations, pl.needsConfirmation = true, true
	}
	changesArgs := r.args != "" || len(r.set) > 0
	if changesArgs {
		r.buildRequest = r.requestWithOtherArgs
	}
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
	if r.fromCall != "" {
		if pl.usesOperations {
			r.noun = "flow"
		}
		return nil // the plan names the calls that would be repeated
	}
	if changesArgs {
		if err := r.reviewOtherArgs(ctx, pl.named[0]); err != nil {
			return err
		}
	}
	if err := r.reviewFiles(ctx, pl); err != nil {
		return err
	}
	if err := r.reviewCancelledRows(ctx, pl); err != nil {
		return err
	}
	if err := r.warnOfSkippedWork(ctx, pl); err != nil {
		return err
	}
	if err := r.reviewAlarms(ctx, pl); err != nil {
		return err
	}
	inDoubt, err := r.findMailsInDoubt(ctx, pl)
	if err != nil || len(inDoubt) == 0 {
		return err
	}
	mails := when.Number(int64(len(inDoubt))) + " of these emails " + errcode.MayHaveBeenDelivered + " already"
	if !r.skipDelivered {
		pl.needsConfirmation, pl.warnings = true, []string{mails + ", and would then arrive twice", "  to skip them, add --skip-delivered"}
		ids := slices.Sorted(maps.Keys(inDoubt))
		named := mapped(ids[:min(len(ids), maxNamedInDoubt)], r.p.shortID)
		pl.warnings = append(pl.warnings, "  they include: "+strings.Join(named, ", "))
		return nil
	}
	if !pl.usesOperations && slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.hasMembers() && s.state == heddlev1.State_STATE_CANCELLED }) {
		// The jobs of a cancelled batch or workflow cannot be retried one by one.
		pl.warnings = []string{mails + "; they are not retried, and count as cancelled"}
		return r.exceptJobs(ctx, pl, inDoubt)
	}
	var others []string
	for _, sel := range pl.selections {
		if err := r.eachJob(ctx, sel.GetFilter(), mailsInDoubt, func(j *heddlev1.Job) error {
			if !inDoubt[j.GetId()] {
				others = append(others, j.GetId())
			}
			return nil
		}); err != nil {
			return err
		}
	}
	pl.usesOperations = true
	pl.selections = nil
	pl.warnings = []string{mails + "; they are not retried"}
	for ids := range slices.Chunk(others, maxIDsPerOperation) {
		pl.selections = append(pl.selections, &heddlev1.Selection{Ids: ids})
	}
	return nil
}

// exceptJobs notes which jobs the retry of a batch or workflow must not run again.
func (r *retryChange) exceptJobs(ctx context.Context, pl *changePlan, jobs map[string]bool) error {
	if len(pl.named) > 1 {
		return usageErrorf("with --skip-delivered, retry a cancelled workflow or batch in a separate command")
	}
	for id := range jobs {
		n, err := findNode(ctx, r.e, id)
		if err != nil {
			return err
		}
		r.except = append(r.except, n.number)
	}
	return nil
}

// findMailsInDoubt returns the ids of the mails that may have been delivered: the smtp jobs that the account
// has in doubt, and jobs of any kind whose error says so.
func (r *retryChange) findMailsInDoubt(ctx context.Context, pl *changePlan) (map[string]bool, error) {
	found := map[string]bool{}
	noteIfInDoubt := func(j *heddlev1.Job) (err error) {
		doubt := found[j.GetId()] || errtext.MayHaveBeenDelivered(j)
		if !doubt && j.GetKind() == "smtp" {
			doubt, err = account.InDoubt(ctx, r.e.Jobs, j)
		}
		if doubt {
			found[j.GetId()] = true
		}
		return err
	}
	for _, sel := range pl.selections {
		withDoubtInError := proto.CloneOf(sel.GetFilter())
		mails := proto.CloneOf(sel.GetFilter())
		withDoubtInError.Error = new(withDoubtInError.GetError() + " " + errcode.MayHaveBeenDelivered) // the engine finds these words in any order
		mails.Kind = cmp.Or(mails.Kind, new("smtp"))
		err := r.eachJob(ctx, withDoubtInError, mailsInDoubt, noteIfInDoubt)
		if err == nil && mails.GetKind() == "smtp" {
			err = r.eachJob(ctx, mails, mailsInDoubt, noteIfInDoubt)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// maxNamedInDoubt is how many emails in doubt a warning names.
const maxNamedInDoubt = 5

// mailsInDoubt names what findMailsInDoubt looks for.
const mailsInDoubt = "emails that " + errcode.MayHaveBeenDelivered

func (r *retryChange) eachJob(ctx context.Context, f *heddlev1.JobFilter, wanted string, do func(*heddlev1.Job) error) error {
	return r.p.eachJobOf(ctx, r.e, f, wanted, do)
}

// eachJobOf calls do for the jobs of a filter. wanted says in the progress line what the caller looks for.
func (p *program) eachJobOf(ctx context.Context, e *dial.Engine, f *heddlev1.JobFilter, wanted string, do func(*heddlev1.Job) error) error {
	line := p.progressLine()
	defer line.Clear()
	for token, read := "", int64(0); ; {
		jobs, next, err := jobPageReader(ctx, e, f, false)(500, token)
		for i := 0; err == nil && i < len(jobs); i++ {
			err = do(jobs[i])
		}
		token = next
		read = read + int64(len(jobs))
		if err != nil || token == "" {
			return err
		}
		line.Show(fmt.Sprintf("looking for %s: %s read", wanted, howMany(read, "job")))
	}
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
