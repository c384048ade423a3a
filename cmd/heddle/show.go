package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/batchlist"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
)

func (p *program) showCommand() *cobra.Command {
	var runs bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "show the details of a workflow, batch or job",
		Long: `Shows a workflow, batch or job. For a flow, it also shows the calls, published state and mailbox.

ID can be a full ID, an unambiguous prefix, the last eight digits of an ID, a unique key, a workflow
name, a tag, or the name of a schedule for its latest run. For a job or batch inside a workflow,
append a slash and its path or number.`,
		Example: `heddle show 01a28863-1f0e
heddle show 01a28863-1f0e/emails/welcome
heddle show 01a28863-1f0e/412 -o json`,
		SuggestFor:        []string{"describe", "get", "inspect"},
		Args:              namedArgs("ID"),
		ValidArgsFunction: p.completeIDs(),
		RunE: func(cmd *cobra.Command, args []string) error {
			e, err := p.openEngine()
			if err != nil {
				return err
			}
			n, err := p.lookUp(cmd.Context(), e, args[0])
			if err != nil {
				return err
			}
			if runs {
				return p.showRuns(cmd.Context(), e, n.workflow)
			}
			if p.quiet {
				return p.out.Line("%s", n)
			}
			if n.number <= 0 {
				return p.showWorkflow(cmd, e, n.workflow)
			}
			err = p.showJob(cmd.Context(), e, n.String(), nil)
			if connect.CodeOf(err) != connect.CodeNotFound {
				return err
			}
			if batchErr := p.showBatch(cmd, e, n); connect.CodeOf(batchErr) != connect.CodeNotFound {
				return batchErr
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&runs, "runs", false, "list all runs of a flow that has continued as new")
	return cmd
}

func (p *program) showWorkflow(cmd *cobra.Command, e *dial.Engine, id string) error {
	res, err := e.Workflows.Get(cmd.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id, WithWaiters: true}))
	if err != nil {
		return err
	}
	if err := p.showRun(cmd, e, id, res.Msg); err != nil || p.format == output.JSON {
		return err
	}
	return p.printWaiters(res.Msg)
}

func (p *program) showRun(cmd *cobra.Command, e *dial.Engine, id string, res *heddlev1.GetResponse) error {
	w := res.GetWorkflow()
	switch {
	case isLoneJob(w):
		return p.showJob(cmd.Context(), e, id, w)
	case p.format == output.JSON:
		return p.out.Message(res)
	}
	subtractRecords(cmd.Context(), e, id, currentJobs(w), w.GetBatches())
	forecast := readForecast(cmd.Context(), e, id, 0)
	var causes *heddlev1.BatchServiceFailuresResponse
	if w.GetJobs().GetFailed() > 0 {
		causes = readCauses(cmd.Context(), e, node{id, wholeRun})
	}
	if err := p.out.Fields([][2]string{
		{"workflow", w.GetId()},
		{"name", w.GetName()},
		{"state", stateWord(w)},
		{"cause", p.mainCauseText(cmd.Context(), e, w, causes)},
		{"why", strings.Join(mapped(readRepairWaits(cmd.Context(), e, w), (*heddlev1.Reason).GetText), "\n")},
		{"problems", troubledFlowsText(w)},
		{"advice", p.lookUpAdvice(cmd.Context(), e, node{id, wholeRun}, w.GetUnique())},
		{"incomplete", p.incompleteText(w)},
		{"out of date", p.outOfDateText(cmd.Context(), e, w)},
		{"cancelled by", authorAndNote(w.GetCancelledBy(), w.GetCancelNote()) + forceSuffix(w.GetForced())},
		{"paused", yesOrEmpty(w.GetPaused())},
		{"open", yesOrEmpty(w.GetOpen())},
		{"unique", w.GetUnique()},
		{"schedule", p.scheduleText(w)},
		{"tenant", w.GetTenant()},
		{"tags", strings.Join(w.GetTags(), ", ")},
		{"created", p.timeText(w.GetCreatedAt())},
		{"ended", p.timeText(w.GetFinishedAt())},
		{"repaired", p.lastRepairText(w)},
		{"took", durationText(w)},
		{"jobs", countsText(currentJobs(w))},
		{"being added", countUnlessZero(w.GetIncoming(), "more")},
		{"being updated", countUnlessZero(w.GetMembersToUpdate(), "or fewer")},
		{"left", timeLeftText(forecast)},
		{"postponed", postponedText(forecast)},
		{"progress", p.reportedProgress(cmd.Context(), e, id, 0)},
	}); err != nil {
		return err
	}
	if err := cmp.Or(p.printBatches(cmd.Context(), e, node{id, wholeRun}, w.GetBatches()), p.printHolds(forecast), p.printCauses(causes)); err != nil {
		return err
	}
	flows, err := troubledFlows(cmd.Context(), e, w)
	if err != nil || w.GetJobs().GetFailed() == 0 {
		return cmp.Or(err, p.printJobs(flows))
	}
	const maxRows = 10
	failed, err := firstJobs(cmd.Context(), e, &heddlev1.JobFilter{WorkflowId: &id, States: []heddlev1.State{heddlev1.State_STATE_FAILED}}, maxRows)
	if err != nil {
		return err
	}
	if w.GetJobs().GetFailed() > maxRows {
		defer fmt.Fprintf(p.stderr, "showing only %d of %d failed jobs\n", maxRows, w.GetJobs().GetFailed())
	}
	flows = slices.DeleteFunc(flows, func(j *heddlev1.Job) bool { return j.GetState() == heddlev1.State_STATE_FAILED })
	return p.printJobs(append(flows, failed...))
}

// showJob shows a job. run is its workflow if the job was submitted alone, and may be nil.
func (p *program) showJob(ctx context.Context, e *dial.Engine, id string, run *heddlev1.Workflow) error {
	res, err := e.Jobs.Get(ctx, connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: id}))
	if err != nil {
		return err
	}
	j := res.Msg.GetJob()
	f, err := p.readFlow(ctx, e, j)
	switch {
	case err != nil:
		return err
	case p.format == output.JSON && f != nil:
		return p.out.Message(f)
	case p.format == output.JSON:
		return p.out.Message(res.Msg)
	}
	queue := "" // a wait has no queue
	if j.GetQueue() != "" {
		queue = fmt.Sprintf("%s, priority %d", j.GetQueue(), j.GetPriority())
	}
	if j.GetKey() != "" {
		queue += ", key " + j.GetKey()
	}
	if j.GetTenant() != "" {
		queue += ", tenant " + j.GetTenant()
	}
	attempts := ""
	if j.GetAttempt() > 0 && strings.HasPrefix(j.GetKind(), flow.Prefix) { // a flow has no limit
		attempts = decimal(j.GetAttempt())
	} else if j.GetAttempt() > 0 {
		attempts = fmt.Sprintf("%d of %d", j.GetAttempt(), j.GetMaxAttempts())
	}
	state := stateText(j)
	if run.GetPaused() && !hasEnded(run.GetState()) {
		state = "paused"
	}
	if j.GetDismissed() {
		state += ", dismissed"
	}
	if j.GetOutOfDate() {
		state += ", " + p.outOfDateJobText(ctx, e, j)
	}
	subject := nodeOfJob(j, run)
	advised := readAdvice(ctx, e, subject)
	defer p.sayStateOfLiveRun(ctx, e, j.GetLiveRun())
	if err := p.out.Fields([][2]string{
		{"job", j.GetId()},
		{"name", j.GetName()},
		{"kind", builtin.ShownKind(j.GetKind())},
		{"in batch", j.GetBatchPath()},
		{"producer", yesOrEmpty(j.GetProducer())},
		{"waits for", targetText(j.GetTarget())},
		{"queue", queue},
		{"uses", strings.Join(j.GetUses(), ", ")},
		{"unique", j.GetUnique()},
		{"state", state},
		{"cause", p.causeText(ctx, e, run)},
		{"mark", p.markText(ctx, e, j, run)},
		{"stuck since", p.timeText(j.GetStuck().GetSince())},
		{"stuck on", flow.ShownError(j.GetStuck().GetError())},
		{"stopping", cmp.Or(j.GetStuck().GetCancelWaits(), yesOrEmpty(f.GetStopping()))},
		{"ways out", j.GetStuck().GetWaysOut()},
		{"advice", p.adviceText(ctx, e, subject, cmp.Or(run.GetUnique(), j.GetUnique()), advised.GetSteps()...)},
		{"batches", p.adviceText(ctx, e, subject, "", advised.GetBatch())},
		{"incomplete", p.incompleteText(run)},
		{"out of date", p.outOfDateText(ctx, e, run)},
		{"cancelled by", cancelledByText(j)},
		{"given up by", givenUpByText(j)},
		{"schedule", p.scheduleText(run)},
		{"at", p.waitingAtText(j.GetStanding())},
		{"why", p.whyText(ctx, e, j, f)},
		{"attempts", attempts},
		{"progress", p.reportedProgress(ctx, e, j.GetWorkflowId(), j.GetNode())},
		{"created", p.timeText(j.GetCreatedAt())},
		{"due", p.timeText(j.GetRunAt())},
		{"started", p.timeText(j.GetStartedAt())},
		{"ended", p.timeText(j.GetFinishedAt())},
		{"repaired", p.lastRepairText(run)},
		{"worker", j.GetWorker()},
		{"tags", strings.Join(j.GetOptions().GetTags(), ", ")},
		{"started by", cmp.Or(j.GetStartedByUnique(), j.GetStartedBy())},
		{"arguments", payloadText(j.GetArgsJson(), j.GetArgs())},
		{"result", payloadText(j.GetResultJson(), j.GetResult())},
		{errorLabel(j), j.GetError()},
		{"began anew with", payloadText(f.GetArgsJson(), f.GetArgs())},
		{"published", payloadText(f.GetStateJson(), f.GetState())},
		{"mailbox", countUnlessZero(f.GetUnread(), "unread")},
		{"calls", countUnlessZero(f.GetUnreached(), "not reached in the last replay")},
		{"first run", f.GetFirstRun()},
		{"previous run", f.GetPreviousRun()},
		{"next run", f.GetNextRun()},
		{"latest run", f.GetLastRun()},
	}); err != nil {
		return err
	}
	if err := p.printCallsAndMessages(f); err != nil {
		return err
	}
	g := output.Grid{Columns: []output.Column{{Title: "attempt"}, {Title: "how"}, {Title: "ended"}, {Title: "worker", Cut: true}, {Title: "error", Cut: true}}}
	for _, a := range j.GetAttempts() {
		g.Rows = append(g.Rows, []string{strconv.Itoa(int(a.GetAttempt())), attemptOutcomeText(a), p.timeText(a.GetFinishedAt()), a.GetWorker(), a.GetError()})
	}
	former := output.Grid{Columns: []output.Column{{Title: "changed"}, {Title: "by", Cut: true}, {Title: "earlier arguments", Cut: true}}}
	for _, old := range j.GetFormerArgs() {
		former.Rows = append(former.Rows, []string{p.timeText(old.GetChangedAt()), authorAndNote(old.GetChangedBy(), old.GetNote()), payloadText(old.GetArgsJson(), old.GetArgs())})
	}
	if err := cmp.Or(p.printBelow(g), p.printBelow(former)); err != nil {
		return err
	}
	steps := output.Grid{Columns: []output.Column{{Title: "step", Cut: true}, {Title: "done"}, {Title: "took"}, {Title: "result", Cut: true}}}
	for _, s := range j.GetSteps() {
		result := payloadText(s.GetResultJson(), s.GetResult())
		if int(s.GetSize()) > len(s.GetResult()) {
			result = fmt.Sprintf("%d bytes", s.GetSize())
		}
		if s.GetFailed() {
			result = strings.TrimSpace("failed " + result)
		}
		steps.Rows = append(steps.Rows, []string{s.GetName(), p.timeText(s.GetStoredAt()), when.Span(s.GetRan().AsDuration()), result})
	}
	return p.printBelow(steps)
}

func (p *program) showBatch(cmd *cobra.Command, e *dial.Engine, n node) error {
	res, err := e.Batches.Get(cmd.Context(), connect.NewRequest(&heddlev1.BatchServiceGetRequest{WorkflowId: n.workflow, Node: n.number}))
	if err != nil {
		return err
	}
	if p.format == output.JSON {
		return p.out.Message(res.Msg)
	}
	b := res.Msg.GetBatch().GetBatch()
	forecast := readForecast(cmd.Context(), e, n.workflow, n.number)
	subtractRecords(cmd.Context(), e, n.workflow, &heddlev1.Counts{}, append([]*heddlev1.Batch{b}, res.Msg.GetNested()...))
	left := timeLeftText(forecast)
	if forecast == nil && res.Msg.GetLeft() != nil {
		left = when.Span(res.Msg.GetLeft().AsDuration()) + " at the current rate"
	}
	if err := p.out.Fields([][2]string{
		{"batch", n.String()},
		{"path", cmp.Or(b.GetPath(), b.GetName())},
		{"workflow", res.Msg.GetBatch().GetWorkflow()},
		{"state", batchStateText(b)},
		{"why", strings.Join(p.shownReasons(n, res.Msg.GetReasons()), "; ")},
		{"advice", p.lookUpAdvice(cmd.Context(), e, n, "")},
		{"open", yesOrEmpty(b.GetOpen())},
		{"started", p.timeText(b.GetStartedAt())},
		{"ended", p.timeText(b.GetFinishedAt())},
		{"members", countsText(itemsOf(b))},
		{"may fail", countUnlessZero(b.GetAllowedFailures(), "of the members")},
		{"being added", countUnlessZero(b.GetIncoming(), "more")},
		{"producers", producersText(b)},
		{"concurrency", concurrencyText(b)},
		{"fail fast", failFastText(b)},
		{"left", left},
		{"postponed", postponedText(forecast)},
		{"progress", p.reportedProgress(cmd.Context(), e, n.workflow, n.number)},
	}); err != nil {
		return err
	}
	if err := cmp.Or(p.printBatches(cmd.Context(), e, n, res.Msg.GetNested()), p.printHolds(forecast)); err != nil {
		return err
	}
	if b.GetMembers().GetFailed() > 0 {
		if err := p.printCauses(readCauses(cmd.Context(), e, n)); err != nil {
			return err
		}
	}
	return p.printJobs(res.Msg.GetBlockers())
}

// statesShownFirst are the states of the batches that a shortened table prefers, in that order.
var statesShownFirst = []heddlev1.State{heddlev1.State_STATE_FAILED, heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_BLOCKED}

// readLaterBatches returns some failed or unfinished batches of a run or batch that come after those which the engine
// has shown. It returns nil if the token may not list them.
func readLaterBatches(ctx context.Context, e *dial.Engine, in node, shown []*heddlev1.Batch) (later []*heddlev1.Batch) {
	if len(shown) < batchlist.MaxShown {
		return nil
	}
	page, _ := batchLister(ctx, e)(&heddlev1.BatchServiceListRequest{WorkflowId: in.workflow, States: statesShownFirst, PageSize: 500})
	for _, found := range slices.Backward(page.GetBatches()) {
		if b := found.GetBatch(); b.GetNode() > shown[len(shown)-1].GetNode() && (in.number <= 0 || b.GetParent() == in.number) {
			later = append(later, b)
		}
	}
	return later
}

// printBatches prints the batches of a run or batch below other results. If it cannot print all, the failed and
// unfinished ones come first.
func (p *program) printBatches(ctx context.Context, e *dial.Engine, in node, all []*heddlev1.Batch) error {
	const maxRows = 20
	if len(all) > maxRows {
		all = slices.Concat(all, readLaterBatches(ctx, e, in, all))
		rank := func(b *heddlev1.Batch) int {
			if i := slices.Index(statesShownFirst, b.GetState()); i >= 0 {
				return i
			}
			return len(statesShownFirst)
		}
		slices.SortStableFunc(all, func(a, b *heddlev1.Batch) int { return cmp.Compare(rank(a), rank(b)) })
	}
	g := output.Grid{Columns: []output.Column{{Title: "batch", Cut: true}, {Title: "state"}, {Title: "members", Cut: true}}}
	for _, b := range all[:min(len(all), maxRows)] {
		g.Rows = append(g.Rows, []string{cmp.Or(b.GetPath(), b.GetName(), strconv.Itoa(int(b.GetNode()))), batchStateText(b), strings.Join(slices.Insert(mapped(batchDelays(b), (*heddlev1.Reason).GetText), 0, countsText(itemsOf(b))), "; ")})
	}
	if len(all) > maxRows {
		atLeast := ""
		if len(all) >= batchlist.MaxShown {
			atLeast = "at least "
		}
		defer fmt.Fprintf(p.stderr, "%s%d more batches; -o json has up to 1,000\n", atLeast, len(all)-maxRows)
	}
	return p.printBelow(g)
}

// printJobs prints jobs below other results.
func (p *program) printJobs(all []*heddlev1.Job) error {
	g := output.Grid{Columns: []output.Column{{Title: "job"}, {Title: "batch", Cut: true}, {Title: "name", Cut: true}, {Title: "kind", Cut: true}, {Title: "state"}, {Title: "error", Cut: true}, {Title: "worker", Spare: true}}}
	for _, j := range all {
		g.Rows = append(g.Rows, []string{p.shortID(j.GetId()), j.GetBatchPath(), j.GetName(), builtin.ShownKind(j.GetKind()), stateText(j), cmp.Or(flow.ShownError(j.GetStuck().GetError()), j.GetError()), j.GetWorker()})
	}
	return p.printBelow(withoutEmptyColumns(g, "batch"))
}

// cancelledByText says who has cancelled a job, and is empty if it is not cancelled. A forced cancel is preferred to later
// ones.
func cancelledByText(j *heddlev1.Job) (text string) {
	if j.GetState() != heddlev1.State_STATE_CANCELLED {
		return ""
	}
	for _, e := range j.GetActions() { // the latest first
		switch {
		case e.GetWhat() == "force cancel":
			return authorAndNote(e.GetAuthor(), e.GetNote()) + forceSuffix(true)
		case e.GetWhat() == "cancel" && text == "":
			text = authorAndNote(e.GetAuthor(), e.GetNote())
		case (e.GetWhat() == "retry" || e.GetWhat() == "rerun") && text != "":
			return text
		}
	}
	return text
}

// givenUpByText says who has given up a job, if that was the last thing that anybody did to it.
func givenUpByText(j *heddlev1.Job) string {
	if actions := j.GetActions(); len(actions) > 0 && actions[0].GetWhat() == "give up" {
		return authorAndNote(actions[0].GetAuthor(), actions[0].GetNote())
	}
	return ""
}

// scheduleText names the schedule that has started a run, and the time for which it did. The run may be nil.
func (p *program) scheduleText(run *heddlev1.Workflow) string {
	if run.GetSchedule() == "" {
		return ""
	}
	return run.GetSchedule() + ", for " + p.timeText(run.GetFireTime())
}

// forceSuffix returns what follows the author of a cancel.
func forceSuffix(forced bool) string {
	if forced {
		return " (with force, which skips cleanup jobs and undo functions)"
	}
	return ""
}
