package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/advice"
)

// adviceText returns the action that is advised for a node, with its command. It is empty if there is none. key is the
// unique key of the node's run, if that is known.
func (p *program) adviceText(ctx context.Context, e *dial.Engine, n node, key string, facts []string) string {
	for _, row := range advice.For(facts) {
		var plan *heddlev1.Plan
		if row.Command == "retry" {
			plan = planOfRetry(ctx, e, n)
			if warning := retryWarning(ctx, e, n, plan); warning != "" {
				return "none. " + warning
			}
		}
		switch {
		case plan.GetRefused() != "": // as for a call of an open flow
		case plan.GetResolved() > 0, row.Command == "retry" && (plan == nil || plan.GetMore()) && advice.IsOfGroup(facts) && mayHaveResolved(ctx, e, n):
			return p.adviceWithoutResolved(ctx, e, n, advice.IsOfGroup(facts))
		default:
			return strings.ToLower(row.Label) + ": " + p.commandLine(row.Command, p.nameOfNode(ctx, e, n, key))
		}
	}
	return ""
}

// planOfRetry returns the plan of a plain retry. It is nil for a caller who may not ask for plans.
func planOfRetry(ctx context.Context, e *dial.Engine, n node) *heddlev1.Plan {
	retry := &heddlev1.PlannedCommand_Retry{Retry: &heddlev1.RetryRequest{WorkflowId: n.workflow, Node: n.numberOrRoot()}}
	return planOrNil(ctx, e, &heddlev1.PlannedCommand{Command: retry})
}

// retryWarning says why the retry of a node must not be advised, or returns "". Without a complete plan, it reads the graph.
func retryWarning(ctx context.Context, e *dial.Engine, n node, plan *heddlev1.Plan) string {
	if plan.GetRetryWarning() != "" || plan != nil && !plan.GetMore() {
		return plan.GetRetryWarning()
	}
	if started := spentAlarms(ctx, e, n); len(started) > 0 {
		return advice.RetryWarning(labelsOf(started))
	}
	return ""
}

// retryOffer returns the command that retries a node, or the reason why that is not advised.
func (p *program) retryOffer(ctx context.Context, e *dial.Engine, n node) string {
	if warning := retryWarning(ctx, e, n, planOfRetry(ctx, e, n)); warning != "" {
		return "not advised. " + warning
	}
	return p.commandLine("retry", p.shortID(n.String()))
}

// filterOfFailures selects the failed and cancelled jobs of a run or a batch that are resolved, or those that are not.
func filterOfFailures(n node, resolved bool) *heddlev1.JobFilter {
	filter := &heddlev1.JobFilter{WorkflowId: &n.workflow, States: failedOrCancelled, Resolved: &resolved}
	if n.number > 0 {
		filter.Within = &n.number
	}
	return filter
}

// mayMatch reports whether a search has found a job, which it returns, or has run out of time. After an error, it reports false.
func mayMatch(ctx context.Context, e *dial.Engine, filter *heddlev1.JobFilter) (first []*heddlev1.Job, may bool) {
	res, err := e.Jobs.List(ctx, connect.NewRequest(&heddlev1.JobServiceListRequest{Filter: filter, PageSize: 1}))
	if err != nil {
		return nil, false
	}
	return res.Msg.GetJobs(), len(res.Msg.GetJobs()) > 0 || res.Msg.GetNextPageToken() != ""
}

// mayHaveResolved searches a run or a batch for resolved jobs. It is for callers who get no plan, or an incomplete one.
func mayHaveResolved(ctx context.Context, e *dial.Engine, n node) bool {
	const resolved = true
	_, may := mayMatch(ctx, e, filterOfFailures(n, resolved))
	return may
}

// adviceWithoutResolved returns the advice for a node whose plain retry may repeat what a person has resolved. It is empty
// unless the node is a batch or a graph with other failures.
func (p *program) adviceWithoutResolved(ctx context.Context, e *dial.Engine, n node, isGroup bool) string {
	if !isGroup {
		return ""
	}
	const resolved = false
	filter := filterOfFailures(n, resolved)
	first, may := mayMatch(ctx, e, filter)
	if !may || n.number <= 0 && hasOnlyToleratedLeft(ctx, e, n) {
		return ""
	}
	words := []string{"workflow:" + p.shortID(n.workflow), "resolved:no"}
	if filter.Within != nil {
		words = slices.Insert(words, 1, "within:"+decimal(n.number))
	}
	command := p.commandLine(slices.Concat([]string{"retry"}, words)...)
	if slices.ContainsFunc(first, (*heddlev1.Job).GetHandled) { // only ids reach the jobs of a flow that has gone on
		command = p.commandLine(slices.Concat([]string{"list"}, words, []string{"--state", "failed,cancelled", "-q"})...) + " | " + p.commandLine("retry", "-")
	}
	return "retry the unresolved failures: " + command
}

// hasOnlyToleratedLeft reports whether people have resolved everything in a run but its tolerated failures.
func hasOnlyToleratedLeft(ctx context.Context, e *dial.Engine, n node) bool {
	causes := readCauses(ctx, e, n)
	if causes.GetResolved() == 0 || causes.GetMore() || len(causes.GetGroups()) == 0 || !isTolerated(causes.GetGroups()[0]) {
		return false
	}
	const resolved = false
	cancelled := filterOfFailures(n, resolved)
	cancelled.States = []heddlev1.State{heddlev1.State_STATE_CANCELLED}
	_, may := mayMatch(ctx, e, cancelled)
	return !may
}

// repairText offers the retry of the first batch of a flow that has failed jobs, if the engine would carry it out.
func (p *program) repairText(ctx context.Context, e *dial.Engine, j *heddlev1.Job, f *heddlev1.FlowServiceGetResponse) string {
	for _, call := range f.GetCalls() {
		failed := call.GetMembers().GetFailed()
		if failed == 0 || call.GetFinishedAt() == nil {
			continue
		}
		batch := node{j.GetWorkflowId(), call.GetNode()}
		switch plan := planOfRetry(ctx, e, batch); {
		case plan == nil || plan.GetRefused() != "":
		case plan.GetRetryWarning() != "":
			return fmt.Sprintf("%s has %s. %s", call.GetName(), howMany(failed, "failed job"), plan.GetRetryWarning())
		case plan.GetResolved() == 0:
			return fmt.Sprintf("retry the %s in %s: %s", howMany(failed, "failed job"), call.GetName(), p.commandLine("retry", p.shortID(batch.String())))
		case j.GetState() != heddlev1.State_STATE_FAILED: // a retry of a failed flow would take the resolved jobs along
			const isGroup = true
			if text := p.adviceWithoutResolved(ctx, e, batch, isGroup); text != "" {
				return text
			}
		}
	}
	return ""
}

// planOrNil returns the plan of one command, or nil after any error. It is for remarks that may be left out.
func planOrNil(ctx context.Context, e *dial.Engine, command *heddlev1.PlannedCommand) *heddlev1.Plan {
	res, err := e.Operations.Plan(ctx, connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{command}}))
	if err != nil || len(res.Msg.GetPlans()) == 0 {
		return nil
	}
	return res.Msg.GetPlans()[0]
}

// adviceForJob is adviceText for a job. run is its workflow if the job was submitted alone, and may be nil.
func (p *program) adviceForJob(ctx context.Context, e *dial.Engine, j *heddlev1.Job, run *heddlev1.Workflow) string {
	key := cmp.Or(run.GetUnique(), j.GetUnique())
	text := p.adviceText(ctx, e, nodeOfJob(j, run), key, advice.FactsOfJob(j, run.GetPaused()))
	if text != "" || !isWaitingFlow(j) {
		return text
	}
	for _, call := range openCallsOf(ctx, e, j.GetId()) {
		child := node{j.GetWorkflowId(), call.GetNode()}
		switch {
		case call.GetType() == heddlev1.CallType_CALL_TYPE_APPROVAL:
			return p.adviceText(ctx, e, child, key, []string{builtin.ApprovalKind})
		case call.GetState() == heddlev1.State_STATE_RETRYABLE:
			return p.adviceText(ctx, e, child, key, advice.FactsOfJob(&heddlev1.Job{State: call.GetState()}, false))
		}
	}
	return ""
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

// openCallsOf returns those of a flow's latest calls that have a node and have not ended. It returns nil after an error.
func openCallsOf(ctx context.Context, e *dial.Engine, jobID string) []*heddlev1.FlowCall {
	res, err := e.Flows.Get(ctx, connect.NewRequest(&heddlev1.FlowServiceGetRequest{Id: jobID, MaxCalls: maxCallsShown, MaxMessages: 1}))
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(res.Msg.GetCalls(), func(call *heddlev1.FlowCall) bool { return call.GetNode() == 0 || call.GetFinishedAt() != nil })
}

func (p *program) adviceForGraph(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow) string {
	return p.adviceText(ctx, e, node{w.GetId(), wholeRun}, w.GetUnique(), advice.FactsOfGroup(w.GetState(), w.GetJobs(), w.GetPaused()))
}

// lookUpAdvice reads a run or a job for its advice. That is only an aid, so it is empty after an error.
func (p *program) lookUpAdvice(ctx context.Context, e *dial.Engine, n node) string {
	var run *heddlev1.Workflow
	if n.number <= 0 {
		res, err := e.Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: n.workflow}))
		if err != nil {
			return ""
		}
		run = res.Msg.GetWorkflow()
		if !isLoneJob(run) {
			return p.adviceForGraph(ctx, e, run)
		}
	}
	res, err := e.Jobs.Get(ctx, connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: node{n.workflow, max(n.number, 1)}.String()}))
	if err != nil {
		return ""
	}
	return p.adviceForJob(ctx, e, res.Msg.GetJob(), run)
}
