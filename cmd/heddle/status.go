package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/redundancy"
	"github.com/heddle-io/heddle/internal/text/english"
)

func (p *program) statusCommand() *cobra.Command {
	return p.withEngine(&cobra.Command{
		Use:        "status",
		Short:      "show job counts, current problems and your identity",
		Example:    "heddle status\nheddle -e prod status -o json",
		SuggestFor: []string{"whoami", "info", "top", "overview"},
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usageErrorf(`heddle status takes no argument; for one workflow or job, use "heddle show %s"`, args[0])
			}
			return nil
		},
	}, func(ctx context.Context, e *dial.Engine, _ []string) error {
		res, err := e.Live.Look(ctx, connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}}))
		switch {
		case err != nil:
			return err
		case p.quiet:
			return printIDs(p, res.Msg.GetSight().GetOverview().GetRunning(), (*heddlev1.Workflow).GetId)
		case p.format == output.JSON:
			return p.out.Message(res.Msg)
		}
		return p.showStatus(ctx, e, res.Msg.GetSight())
	})
}

func (p *program) showStatus(ctx context.Context, e *dial.Engine, s *heddlev1.Sight) error {
	me, err := e.Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{}))
	if err != nil {
		return err
	}
	t := s.GetTotals()
	mails := ""
	if page, _ := mailWorkers(ctx, e); page != "" {
		mails = "caught, not sent: " + page
	}
	workers := decimal(t.GetWorkers())
	if !s.GetHealth().GetDispatching() {
		workers = "unknown, because no leader is dispatching jobs"
	}
	waiting := &heddlev1.Count{N: t.GetScheduled().GetN() + t.GetBlocked().GetN(), More: t.GetScheduled().GetMore() || t.GetBlocked().GetMore()}
	if err := p.out.Fields([][2]string{
		{"engine", fmt.Sprintf("%s%s, version %s", p.enginePrefix(), strings.Join(p.engine.Addrs, ", "), s.GetHealth().GetVersion())},
		{"trouble", s.GetHealth().GetTrouble()},
		{"cluster", onlyEngineText(ctx, e, s.GetHealth())},
		{"note", s.GetHealth().GetMoved()},
		{"you", me.Msg.GetName() + ", " + strings.ToLower(strings.TrimPrefix(me.Msg.GetRole().String(), "ROLE_"))},
		{"scope", me.Msg.GetScope()},
		{"read-only", yesOrEmpty(me.Msg.GetReadOnly())},
		{"workers", workers},
		{"mails", mails},
		{"queues", countUnlessZero(t.GetPausedQueues(), "paused")},
		{"jobs", totalsText("running available retryable waiting", t.GetRunning(), t.GetAvailable(), t.GetRetryable(), waiting)},
		{"last 24 h", totalsText("succeeded failed cancelled skipped", t.GetSucceeded(), t.GetFailed(), t.GetCancelled(), t.GetSkipped())},
		{"questions", countUnlessZero(t.GetApprovals().GetN(), "waiting; see "+p.commandLine("approval", "list"))},
		{"incomplete", strings.Join(mapped(s.GetOverview().GetIncompleteRuns(), p.incompleteRunText), "\n")},
		{"out of date", p.outOfDateRunsText(s.GetOverview().GetOutOfDateRuns())},
		{"not checked", p.uncheckedRunsText(s.GetOverview().GetUncheckedRepairedRuns())},
	}); err != nil {
		return err
	}
	if err := p.showProblems(s.GetOverview()); err != nil {
		return err
	}
	p.say(p.unservedReaderWarnings(ctx, e, "")...)
	running := s.GetOverview().GetRunning()
	workflows := p.workflowListing(running)
	return p.printBelow(output.Grid{Columns: workflows.columns, Rows: mapped(running, workflows.tableRow)})
}

// incompleteRunText names a run with its incomplete compensation or cleanup, and the commands that finish it.
func (p *program) incompleteRunText(w *heddlev1.Workflow) string {
	prefix := cmp.Or(w.GetName(), p.shortID(w.GetId())) + ": "
	return prefix + strings.ReplaceAll(p.incompleteText(w), "\n", "\n"+prefix)
}

// onlyEngineText says if a cluster in discovery mode has only one engine. It is empty after an error.
func onlyEngineText(ctx context.Context, e *dial.Engine, health *heddlev1.Health) string {
	if health.GetMembers() != 1 {
		return ""
	}
	res, err := e.Cluster.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{Here: true}))
	if err != nil || !res.Msg.GetDiscover() {
		return ""
	}
	return redundancy.OnlyEngine
}

// causeOfProblem prefers a real error of the problem's jobs to the engine's general description.
func causeOfProblem(problem *heddlev1.Problem) string {
	if failures := problem.GetFailures(); failures.GetCommonError() != "" || failures.GetExampleError() != "" {
		return errorOfGroup(failures)
	}
	return flow.ShownError(problem.GetCause())
}

// showProblems prints the failed runs, the ongoing problems, and then the failures that have stopped.
func (p *program) showProblems(o *heddlev1.Overview) error {
	ongoing := output.Grid{Columns: []output.Column{{Title: "what is wrong", Cut: true}, {Title: "count"}, {Title: "since"}, {Title: "cause", Cut: true}}}
	past := output.Grid{Columns: []output.Column{{Title: "failed earlier", Cut: true}, {Title: "jobs"}, {Title: "last"}, {Title: "cause", Cut: true}}}
	tolerated := &heddlev1.Count{}
	for _, problem := range o.GetProblems() {
		if isTolerated(problem.GetFailures()) {
			tolerated.N += problem.GetCount().GetN()
			tolerated.More = tolerated.GetMore() || problem.GetCount().GetMore()
			continue
		}
		count := ""
		cause := causeOfProblem(problem)
		if n := problem.GetCount(); n != nil {
			count = atLeast(n.GetN(), n.GetMore())
		}
		if n := problem.GetFailures().GetRetrying(); n > 0 {
			count += " (" + english.Number(n) + " retrying)"
		}
		if until := problem.GetUntil(); until != nil {
			cause = strings.TrimPrefix(cause+"; opens "+when.Ago(until.AsTime(), p.now), "; ")
		}
		if problem.GetOngoing() {
			ongoing.Rows = append(ongoing.Rows, []string{builtin.ShownTitle(problem.GetTitle(), problem.GetSubject()), count, p.agoText(problem.GetFirst()), cause})
		} else {
			past.Rows = append(past.Rows, []string{builtin.ShownKind(problem.GetSubject()), count, p.agoText(problem.GetLast()), cause})
		}
	}
	if o.GetProblemsIncomplete() {
		defer p.say("the search for problems reached a limit, so other problems and failed runs may be missing; see " + p.commandLine("list", "--by", "error"))
	}
	if err := cmp.Or(p.printFailedRuns(o), p.printBelow(ongoing)); err != nil {
		return err
	}
	if tolerated.GetN() > 0 {
		defer p.say(fmt.Sprintf("tolerated failures: %s; see %s", atLeast(tolerated.GetN(), tolerated.GetMore()), p.commandLine("list", "--by", "error")))
	}
	if more := o.GetMoreProblems(); more > 0 {
		defer p.say(fmt.Sprintf("%s not listed; see %s", english.Count(more, "more problem"), p.commandLine("list", "--by", "error")))
	}
	return p.printBelow(past)
}

func (p *program) printFailedRuns(o *heddlev1.Overview) error {
	g := output.Grid{Columns: []output.Column{{Title: "failed workflow", Cut: true}, {Title: "runs"}, {Title: "latest"}, {Title: "cause", Cut: true}}}
	for _, group := range o.GetFailedRuns() {
		latest := group.GetLatest()
		name := cmp.Or(latest.GetName(), "(no name)")
		if schedule := latest.GetSchedule(); schedule != "" && schedule != name {
			name += ", latest from the schedule " + schedule
		}
		if !hasEnded(latest.GetState()) {
			name += " (" + onHoldWord + ")"
		}
		cause, _, _ := strings.Cut(flow.ShownError(latest.GetError()), "\n")
		g.Rows = append(g.Rows, []string{name, decimal(group.GetRuns()), p.shortID(latest.GetId()), cause})
	}
	if more := o.GetMoreFailedRuns(); more > 0 {
		defer p.say(fmt.Sprintf("%s not listed; see %s", english.Count(more, "more workflow"), p.commandLine("list", "--by", "workflow", "--state", "failed")))
	}
	return p.printBelow(g)
}

// totalsText lists the counts that are not 0. names has a word for each count.
func totalsText(names string, all ...*heddlev1.Count) string {
	parts := strings.Fields(names)
	for i, c := range all {
		parts[i] = atLeast(c.GetN(), c.GetMore()) + " " + parts[i]
		if c.GetN() == 0 {
			parts[i] = ""
		}
	}
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}
