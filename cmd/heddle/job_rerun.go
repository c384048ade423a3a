package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/cmd/internal/cli/search"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// rerunChange is one run of heddle rerun. It shares the flags for arguments and for waiting with heddle retry.
type rerunChange struct {
	retryChange
}

func (p *program) rerunCommand() *cobra.Command {
	r := &rerunChange{}
	r.change = change{
		p: p, action: heddlev1.Action_ACTION_RERUN, verb: "rerun", pastTense: "rerun",
		defaultStates: append([]heddlev1.State{heddlev1.State_STATE_SUCCEEDED}, failedOrCancelled...),
	}
	r.allowedStates = append(slices.Clone(r.defaultStates), heddlev1.State_STATE_SKIPPED)
	r.checkArgs, r.review, r.afterwards = r.checkWords, r.reviewPlan, r.followIfWaiting
	r.buildRequest, r.sendRequest = r.rerunRequest, r.send
	cmd := r.completeCommand(&cobra.Command{
		Short: "run a job, batch or workflow again, with everything downstream",
		Long: `Repeats a job, a batch or a whole run, together with everything inside it and downstream of it.
Unlike "heddle retry", this also repeats work that succeeded.

The jobs get new idempotency keys, so other systems treat their work as new. Stored step results and
flow calls are discarded, and any jobs that the repeated jobs added are replaced. Excluded jobs stay
excluded. The rows of a list keep their template, and the suppression list ("except") is not read
again.

The command shows how many jobs of each kind would be repeated and, in a terminal, asks for
confirmation. A script needs --yes if some of them are emails that may already have been delivered.
You cannot rerun while an affected job is unfinished and has had an attempt. Inside a flow, you can
rerun only a batch member that depends on other members, such as a subtotal.

With --only, the rerun stays inside the job's own batch, or inside the batch that you name. Later
work that has succeeded is listed as out of date, and does not run again.

With --unstarted, a job is omitted if a dependent job in its own batch has had an attempt, or if
either was cancelled. Use it in a paused run, to replace the results that nothing has used yet.

If you select several runs of a schedule that does not allow overlap, they are repeated one at a
time, oldest first. If you pass their IDs, keep the command running until the last run has started.`,
		Example: `heddle rerun 01a28975-77c2/customers/42/send --only
heddle rerun 01a28975-d9e4 --args '{"file": "fixed.csv"}' --wait
heddle rerun workflow:01a28975-77c2 name:render --unstarted`,
		SuggestFor: []string{"redo", "clear", "repeat"},
	})
	flags := cmd.Flags()
	flags.BoolVar(&r.only, "only", false, "do not repeat the work after the job's own batch")
	flags.BoolVar(&r.unstarted, "unstarted", false, "omit the jobs whose dependent jobs have had an attempt")
	flags.BoolVar(&r.wait, "wait", false, `watch the run until it finishes, like "heddle watch"; needs exactly one ID`)
	flags.StringArrayVar(&r.set, "set", nil, "change a field of the arguments, as `KEY=VALUE` or KEY:=JSON; needs the ID of one job")
	flags.StringVar(&r.args, "args", "", "replace the arguments with this `JSON`; needs the ID of one job")
	flags.Lookup("all").Hidden = true
	addTimeoutFlag(cmd, &r.followOptions.timeout)
	return cmd
}

func (r *rerunChange) checkWords(args []string) error {
	isWord := func(arg string) bool { return arg != "-" && !search.IsID(arg) }
	switch hasWords := slices.ContainsFunc(args, isWord); {
	case r.all || len(args) == 0:
		return usageErrorf("heddle rerun needs an ID, or search terms such as kind:report created:7d")
	case !hasWords && len(r.states) > 0:
		return usageErrorf("--state needs search terms; with an ID, the rerun always includes all nested and downstream jobs, in any state")
	}
	r.idsCameFromSearch = args[0] == "-"
	return nil
}

func (r *rerunChange) reviewPlan(ctx context.Context, pl *changePlan) error {
	changesArgs := r.args != "" || len(r.set) > 0
	switch {
	case len(pl.named)+len(pl.selections) == 0:
		return usageErrorf("standard input has no IDs")
	case r.args != "" && len(r.set) > 0:
		return usageErrorf("use --args or --set, not both")
	case changesArgs && (len(pl.named) != 1 || pl.named[0].hasMembers()):
		return usageErrorf("--args and --set need the ID of one job")
	case r.wait && len(pl.named) != 1:
		return usageErrorf(`--wait needs exactly one ID; omit --wait, and check the jobs with "heddle list"`)
	case r.followOptions.timeout > 0 && !r.wait:
		return usageErrorf("--timeout needs --wait")
	}
	r.followsRun = true
	if pl.usesOperations {
		return r.reviewSearch(ctx, pl)
	}
	review := r.reviewRuns
	if r.only && !slices.ContainsFunc(pl.named, isJobOfRoot) { // the rest of the runs is not affected, and may be large
		review = r.reviewFiles
	}
	r.groupByRun(pl)
	if changesArgs {
		if err := r.reviewOtherArgs(ctx, pl.named[0]); err != nil {
			return err
		}
	}
	err := review(ctx, pl)
	pl.selections = nil // only the plans can count what a rerun repeats
	return err
}

// isJobOfRoot reports whether a snapshot is of a job that is directly in its run.
func isJobOfRoot(s snapshot) bool {
	job, isJob := s.jobOrRun.(*heddlev1.Job)
	return isJob && job.GetBatch() == 0
}

// maxRunsReviewed is how many runs of a search get the warnings that their IDs would.
const maxRunsReviewed = 1000

// reviewSearch is reviewPlan for search terms. It reviews the runs of the matching jobs.
func (r *rerunChange) reviewSearch(ctx context.Context, pl *changePlan) error {
	runs, isSeen := &changePlan{}, map[string]bool{}
	err := r.eachJob(ctx, pl.selections[0].GetFilter(), "jobs to rerun", withSearchLimit(func(j *heddlev1.Job) error {
		switch run := j.GetWorkflowId(); {
		case isSeen[run]:
		case len(isSeen) == maxRunsReviewed:
			return errSearchLimit
		default:
			isSeen[run] = true
			runs.named = append(runs.named, snapshot{node: node{run, j.GetNode()}})
		}
		return nil
	}))
	if errors.Is(err, errSearchLimit) {
		r.p.say(fmt.Sprintf("only %s of the first matching jobs were checked for warnings about their files and schedules", english.Count(len(isSeen), "run")))
	} else if err != nil {
		return err
	}
	if len(isSeen) == 0 {
		return usageErrorf("no matching job has run and finished, so there is nothing to rerun; for jobs that never started, use heddle retry")
	}
	err = r.reviewRuns(ctx, runs)
	pl.warnings = runs.warnings
	return err
}

// groupByRun leaves one named node for each run. If they were rerun one by one, what follows them could start in between.
func (r *rerunChange) groupByRun(pl *changePlan) {
	r.otherNodes = map[string][]int32{}
	var firsts []snapshot
	indexOfRun := map[string]int{}
	for _, s := range pl.named {
		run := s.node.workflow
		switch i, seen := indexOfRun[run]; {
		case !seen:
			indexOfRun[run] = len(firsts)
			firsts = append(firsts, s)
		case s.node.number <= 0:
			firsts[i], r.otherNodes[run] = s, nil
		case firsts[i].node.number > 0:
			r.otherNodes[run] = append(r.otherNodes[run], s.node.number)
		}
	}
	pl.named = firsts
}

// reviewRuns says which times of schedules the runs are for, and warns of waits whose old results would be read again.
// It also reviews the files of the runs.
func (r *rerunChange) reviewRuns(ctx context.Context, pl *changePlan) error {
	pl.selections = mapped(pl.named, func(s snapshot) *heddlev1.Selection { // a rerun may reach any row of its run
		return r.selectionFor(&heddlev1.JobFilter{WorkflowId: &s.node.workflow})
	})
	if err := r.reviewFiles(ctx, pl); err != nil {
		return err
	}
	timesOf := map[string][]*timestamppb.Timestamp{}
	for _, s := range pl.named {
		res, err := r.e.Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: s.node.workflow}))
		if err != nil {
			return err
		}
		w := res.Msg.GetWorkflow()
		if w.GetSchedule() != "" {
			timesOf[w.GetSchedule()] = append(timesOf[w.GetSchedule()], w.GetFireTime())
		}
		for _, number := range w.GetOutOfDate() {
			if s.node.number <= 0 || number == s.node.number || slices.Contains(r.otherNodes[w.GetId()], number) {
				continue
			}
			wait := node{w.GetId(), number}
			if j, _ := getJob(ctx, r.e, wait); j.GetKind() == builtin.EndedKind { // a batch is no job, and no wait
				pl.warnings = append(pl.warnings, fmt.Sprintf("the workflow node %s has an outdated result, because it waited for another run, and that run has since been repeated; to update the node: %s",
					cmp.Or(j.GetName(), decimal(number)), r.p.commandLine("rerun", r.p.shortID(wait.String()))))
			}
		}
	}
	for _, schedule := range slices.Sorted(maps.Keys(timesOf)) {
		times := timesOf[schedule]
		slices.SortFunc(times, func(a, b *timestamppb.Timestamp) int { return a.AsTime().Compare(b.AsTime()) })
		span := r.p.timeText(times[0])
		if len(times) > 1 {
			span += " to " + r.p.timeText(times[len(times)-1])
		}
		pl.warnings = append(pl.warnings, fmt.Sprintf("this affects %s of the schedule %s, for %s", english.Count(len(times), "run"), schedule, span))
	}
	return nil
}

func (r *rerunChange) rerunRequest(ctx context.Context, s snapshot) (*heddlev1.PlannedCommand, error) {
	request := &heddlev1.RerunRequest{
		WorkflowId: s.node.workflow, Node: s.node.numberOrRoot(), OtherNodes: r.otherNodes[s.node.workflow], Note: r.note,
		Only: r.only, Unstarted: r.unstarted,
	}
	if r.args != "" || len(r.set) > 0 {
		var err error
		request.ArgsJson, err = r.otherArgs(ctx, s)
		if err != nil {
			return nil, err
		}
	}
	return &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Rerun{Rerun: request}}, nil
}

func (r *rerunChange) send(ctx context.Context, _ snapshot, command *heddlev1.PlannedCommand) (proto.Message, string, error) {
	res, err := r.e.Workflows.Rerun(ctx, connect.NewRequest(command.GetRerun()))
	if err != nil {
		return nil, "", err
	}
	text := "running " + english.Count(res.Msg.GetJobs(), "job") + " again"
	if others := len(command.GetRerun().GetOtherNodes()); others > 0 {
		text = "with " + english.Count(others, "other node") + " of its run, " + text
	}
	return res.Msg, text, nil
}
