package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// outOfDateText names the out-of-date results of a run, and offers the commands that update them. The run may be nil.
func (p *program) outOfDateText(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow) string {
	const maxNamed = 5
	var lines []string
	if nodes := w.GetOutOfDate(); len(nodes) > 0 {
		names := w.GetOutOfDatePaths()
		text := strings.Join(names[:min(len(names), maxNamed)], ", ")
		if len(names) > maxNamed {
			text += fmt.Sprintf(", and %d more", len(names)-maxNamed)
		}
		lines = append(lines, text+" "+p.offerRerun(ctx, e, w.GetId(), nodes))
	}
	for _, call := range w.GetOutOfDateCalls() {
		lines = append(lines, call.GetPath()+" (the flow still uses this batch's result from before the repair"+p.offerRestart(ctx, e, w, call)+")")
	}
	if w.GetMoreOutOfDate() {
		lines = append(lines, "the run is too large to check in full, so unlisted results may be out of date")
	}
	return strings.Join(lines, "\n")
}

// outOfDateJobText is for the state of an out-of-date job.
func (p *program) outOfDateJobText(ctx context.Context, e *dial.Engine, j *heddlev1.Job) string {
	nodes := append([]int32{j.GetNode()}, runOrNil(ctx, e, j.GetWorkflowId()).GetOutOfDate()...)
	slices.Sort(nodes)
	return "out of date " + p.offerRerun(ctx, e, j.GetWorkflowId(), slices.Compact(nodes))
}

// outOfDateRunsText points to the runs that have out-of-date results.
func (p *program) outOfDateRunsText(runs []string) string {
	return strings.Join(mapped(runs, func(run string) string {
		return "a repaired run still has earlier results; see " + p.commandLine("show", p.shortID(run))
	}), "\n")
}

// uncheckedRunsText says that the lists of out-of-date and incomplete runs may lack some. The count is nil if they do not.
func (p *program) uncheckedRunsText(runs *heddlev1.Count) string {
	if runs == nil {
		return ""
	}
	amount := english.Count(runs.GetN(), "repaired run")
	if runs.GetMore() {
		amount = "earlier repaired runs"
	}
	return amount + " may have out-of-date results or incomplete compensation; check a run with " + p.commandLine("show", "RUN")
}

// offerRerun says why nodes of a run are out of date, and how to repeat them. The rerun is only offered, since they may have
// sent emails. One command names them all, because a node that is rerun alone may read the stale result of another.
func (p *program) offerRerun(ctx context.Context, e *dial.Engine, run string, nodes []int32) string {
	request := &heddlev1.RerunRequest{WorkflowId: run, Node: nodes[0], OtherNodes: nodes[1:]}
	plan := planForAdvice(ctx, e, run, &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Rerun{Rerun: request}})
	if plan.GetRefused() != "" {
		return "(an upstream job ran again; a rerun is not possible now: " + plan.GetRefused() + ")"
	}
	ids := mapped(nodes, func(number int32) string { return p.shortID(node{run, number}.String()) })
	return fmt.Sprintf("(an upstream job ran again; a rerun would repeat %s; if that is safe: %s)",
		repeatedWorkText(plan), p.commandLine(append([]string{"rerun"}, ids...)...))
}

// offerRestart returns a clause that says how to make a flow read the new result of its batch, or "" if no restart does that.
func (p *program) offerRestart(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow, call *heddlev1.OutOfDateCall) string {
	if call.GetFromCall() == "" {
		return ""
	}
	if slices.ContainsFunc(w.GetOutOfDatePaths(), func(path string) bool { return strings.HasPrefix(path, call.GetPath()+"/") }) {
		return "; first rerun the out-of-date jobs in the batch"
	}
	request := &heddlev1.RetryRequest{WorkflowId: w.GetId(), Node: call.GetFlow(), FromCall: call.GetFromCall()}
	plan := planForAdvice(ctx, e, w.GetId(), &heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: request}})
	if plan.GetRefused() != "" {
		return "; a restart is not possible now: " + plan.GetRefused()
	}
	return fmt.Sprintf("; a restart would repeat %s; if that is safe: %s", repeatedWorkText(plan),
		p.commandLine("retry", p.shortID(node{w.GetId(), call.GetFlow()}.String()), "--from", shell.Word(call.GetFromCall())))
}

// repeatedWorkText says how much successful work a command would repeat. The plan is nil if the engine returned none.
func repeatedWorkText(plan *heddlev1.Plan) string {
	switch {
	case plan == nil || plan.GetMore():
		return "an unknown number of succeeded jobs"
	case plan.GetRepeats() == 1:
		return "1 succeeded job or step"
	}
	return english.Number(int(plan.GetRepeats())) + " succeeded jobs or steps"
}

// planForAdvice is like planOrNil, but returns nil at once while the run is being updated, because a plan would wait for that.
func planForAdvice(ctx context.Context, e *dial.Engine, run string, command *heddlev1.PlannedCommand) *heddlev1.Plan {
	w := runOrNil(ctx, e, run)
	isGrowing := w.GetIncoming() > 0 || slices.ContainsFunc(w.GetBatches(), func(b *heddlev1.Batch) bool { return b.GetIncoming() > 0 })
	if isGrowing || w.GetMembersToUpdate() > 0 {
		return nil
	}
	return planOrNil(ctx, e, command)
}
