package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// jobOrRun is a job or a workflow. Only a flow can be stuck or have a mark.
type jobOrRun interface {
	GetState() heddlev1.State
	GetStuck() *heddlev1.Stuck
	GetMark() heddlev1.Mark
	GetMarkReason() string
	GetMarkOpen() bool
	GetStanding() *heddlev1.Standing
	GetLiveRun() string
}

// markText returns a mark with its reason, and says whether somebody has dismissed it.
func (p *program) markText(ctx context.Context, e *dial.Engine, j *heddlev1.Job, run *heddlev1.Workflow) string {
	text := flow.ShownMark(j.GetMark())
	if j.GetMarkReason() != "" {
		text += ": " + j.GetMarkReason()
	}
	if j.GetMarkOpen() {
		return text + "; after you have cleaned up: " + p.commandLine("dismiss-mark", p.nameOfJob(ctx, e, j, run))
	}
	for _, a := range j.GetActions() { // the newest comes first
		switch {
		case text == "" || a.GetWhat() == "marked":
			return text
		case a.GetWhat() == "dismiss mark":
			return text + "; dismissed by " + authorAndNote(a.GetAuthor(), a.GetNote())
		}
	}
	return text
}

// troubledFlowsText says how many flows inside a workflow are stuck or not undone. A flow does not count itself.
func troubledFlowsText(w *heddlev1.Workflow) string {
	stuck := w.GetStuckFlows()
	marked := w.GetOpenMarks()
	if w.GetStuck() != nil {
		stuck--
	}
	if w.GetMarkOpen() {
		marked--
	}
	var parts []string
	if stuck > 0 {
		parts = append(parts, english.Count(stuck, "stuck flow"))
	}
	if marked > 0 {
		parts = append(parts, english.Count(marked, "flow")+" not undone")
	}
	return strings.Join(parts, ", ")
}

// troubledFlows returns some stuck and some marked flows of a workflow.
func troubledFlows(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow) (flows []*heddlev1.Job, err error) {
	const maxRows = 10
	var filters []*heddlev1.JobFilter
	if w.GetStuckFlows() > 0 {
		filters = append(filters, &heddlev1.JobFilter{WorkflowId: &w.Id, Stuck: true})
	}
	if w.GetOpenMarks() > 0 {
		filters = append(filters, &heddlev1.JobFilter{WorkflowId: &w.Id, MarkOpen: true})
	}
	for _, f := range filters {
		jobs, err := firstJobs(ctx, e, f, maxRows)
		if err != nil {
			return nil, err
		}
		flows = append(flows, jobs...)
	}
	return flows, nil
}

// cancelText says what a cancel has done, and what is left to do.
func (p *program) cancelText(ctx context.Context, e *dial.Engine, s snapshot, answer *heddlev1.CancelResponse) string {
	id := p.nameOfSnapshot(s)
	switch n := answer.GetStoppingFlows(); {
	case answer.GetWaiting() != "":
		return fmt.Sprintf("%s; for other ways to recover: %s", answer.GetWaiting(), p.commandLine("explain", id))
	case n > 0 && s.isFlow:
		return "asked to stop; it finishes after its undo functions have run; to watch it: " + p.commandLine("watch", id)
	case n > 0:
		return "asked to stop; it finishes after its flows have run any undo functions; to watch it: " + p.commandLine("watch", id)
	}
	if s.isFlow { // it may have undone its work in the meantime, or failed to
		if now, err := readSnapshot(ctx, e, s.node, time.Millisecond); err == nil && now.ended {
			return stateText(now.jobOrRun)
		}
	}
	if s.counts.GetRunning() > 0 || !s.hasMembers() && s.state == heddlev1.State_STATE_RUNNING {
		return "cancelled; running jobs are asked to stop, but may still succeed"
	}
	return "cancelled"
}

// sayIfFlowsAreStopping says, after a cancel of many jobs, that flows among them have not ended yet.
func (p *program) sayIfFlowsAreStopping(ctx context.Context, e *dial.Engine, pl *changePlan) {
	findStoppingFlow := withSearchLimit(func(j *heddlev1.Job) error {
		if j.GetCancelRequested() && strings.HasPrefix(j.GetKind(), flow.Prefix) {
			return errFound
		}
		return nil
	})
	for _, sel := range pl.selections {
		f := sel.GetFilter()
		if f.GetKind() != "" && !strings.HasPrefix(f.GetKind(), flow.Prefix) {
			continue
		}
		f.States = openStates
		err := p.eachJobOf(ctx, e, f, "cancelled flows", findStoppingFlow)
		if errors.Is(err, errFound) {
			p.say("some cancelled flows still have to run their undo functions, and a stuck flow may delay the cancellation; to find stuck flows: " + p.commandLine("list", "problem:stuck"))
		} else if errors.Is(err, errSearchLimit) {
			p.sayf("only the first %s unfinished jobs were checked for cancelled flows that still have to run their undo functions", english.Number(maxJobsSearched))
		}
		if err != nil {
			return // the cancel itself is done
		}
	}
}
