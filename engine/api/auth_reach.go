package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Claims knows which runs are in the reach of restricted callers. *store.Store implements it.
type Claims interface {
	// DecideClaims returns one answer for each claim, in the same order.
	DecideClaims(ctx context.Context, claims []model.Claim) ([]model.Reach, error)
}

// restrictionOf describes the caller in ctx. It returns nil unless the caller is restricted.
func restrictionOf(ctx context.Context) *model.Restriction {
	caller := access.From(ctx)
	if !caller.IsRestricted() {
		return nil
	}
	return &model.Restriction{
		Caller:    caller.Name,
		Queues:    caller.Scope.Queues(),
		Tenant:    caller.Scope.Tenant(),
		ScopeText: caller.Scope.String(),
		SeesScope: caller.Role.Includes(access.Viewer),
		RunsJobs:  caller.Role.Includes(access.Worker) && caller.Scope.Tenant() == "",
	}
}

// reachGuard keeps restricted callers to the runs in their reach. As an interceptor, it checks the methods that the
// table limits byRun, bySearch or byQueue. The handlers of those that are limited byHandler call it themselves.
type reachGuard struct {
	claims Claims
	reader Reader
	owners Owners // may be nil
}

var _ connect.Interceptor = reachGuard{}

// WrapUnary implements connect.Interceptor.
func (g reachGuard) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if access.From(ctx).IsRestricted() {
			if err := g.checkRequest(ctx, methods[req.Spec().Procedure], req.Any()); err != nil {
				return nil, err
			}
		}
		return next(ctx, req)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (reachGuard) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (g reachGuard) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if access.From(ctx).IsRestricted() {
			method := methods[conn.Spec().Procedure]
			conn = checkedConn{conn, func(request any) error { return g.checkRequest(ctx, method, request) }}
		}
		return next(ctx, conn)
	}
}

// checkedConn checks each message that a stream receives.
type checkedConn struct {
	connect.StreamingHandlerConn
	check func(request any) error
}

// Receive implements connect.StreamingHandlerConn.
func (c checkedConn) Receive(into any) error {
	if err := c.StreamingHandlerConn.Receive(into); err != nil {
		return err
	}
	return c.check(into)
}

// checkRequest refuses the request of a restricted caller if it names a queue or a run that is not the caller's.
func (g reachGuard) checkRequest(ctx context.Context, method methodInfo, request any) error {
	caller := scopedCaller{Caller: access.From(ctx)}
	switch method.limitedBy {
	case byQueue:
		for _, queue := range queuesNamedBy(request) {
			if err := caller.checkQueue(queue); err != nil {
				return err
			}
		}
	case bySearch:
		return g.checkSearch(ctx, method.permission, request)
	case byRun:
		runs, err := runsNamedBy(request)
		if err != nil {
			return err
		}
		return g.checkRuns(ctx, method.permission, runs...)
	default: // the authorizer or the handler decides
	}
	return nil
}

// checkRuns refuses a restricted caller unless it may call a method with this permission on all of the runs.
func (g reachGuard) checkRuns(ctx context.Context, required permission, runs ...uid.Workflow) error {
	refusals, err := g.refusalsOfRuns(ctx, required, runs)
	if len(refusals) > 0 {
		return refusals[refusals.indexes()[0]]
	}
	return err
}

// refusalsOfRuns returns on which of the runs the caller may not call a method with this permission, and why.
func (g reachGuard) refusalsOfRuns(ctx context.Context, required permission, runs []uid.Workflow) (itemFaults, error) {
	by := restrictionOf(ctx)
	if by == nil {
		return nil, nil
	}
	var claims []model.Claim
	var runIndexes []int // for each claim
	for i, run := range runs {
		// A worker without a scope could take a job of any run.
		if required.workersToo && by.RunsJobs && (len(by.Queues) == 0 || g.owners != nil && g.owners.Remembers(by.Caller, run)) {
			continue
		}
		claims = append(claims, model.Claim{By: by, Run: run, NeedsScope: !required.submittersToo, AsHandler: required.workersToo})
		runIndexes = append(runIndexes, i)
	}
	answers, err := g.decideAfterImport(ctx, claims)
	refusals := itemFaults{}
	for i, answer := range answers {
		switch answer {
		case model.InReach:
		case model.NoSuchRun: // the handler must not look again, since somebody else may create the run meanwhile
			refusals[runIndexes[i]] = fmt.Errorf("%w: workflow %s", model.ErrNotFound, claims[i].Run)
		default:
			refusals[runIndexes[i]] = by.DenyRun(claims[i].Run)
		}
	}
	return refusals, err
}

// decideAfterImport decides claims. If that depends on a run which is still in the inbox, it imports the run first.
func (g reachGuard) decideAfterImport(ctx context.Context, claims []model.Claim) ([]model.Reach, error) {
	answers, err := g.claims.DecideClaims(ctx, claims)
	imported := false
	for i, answer := range answers {
		if answer == model.InInbox {
			_, _ = g.reader.NodeState(ctx, claims[i].Run, dag.Root) // any read imports the run; if it fails, the claim is denied
			imported = true
		}
	}
	if imported {
		return g.claims.DecideClaims(ctx, claims)
	}
	return answers, err
}

// findRun is Reader.Find, but refuses a run that is out of the caller's reach.
func (g reachGuard) findRun(ctx context.Context, key string) (run uid.Workflow, holds bool, err error) {
	run, holds, err = g.reader.Find(ctx, key)
	by := restrictionOf(ctx)
	if err != nil || by == nil {
		return run, holds, err
	}
	answers, err := g.decideAfterImport(ctx, []model.Claim{{By: by, Run: run}})
	if err == nil && answers[0] != model.InReach {
		err = by.DenyKey(key)
	}
	return run, holds, err
}

// foreignIDs returns those ids of submissions that belong to runs out of the reach of a restricted caller. With such an
// id, the caller could test what the run contains, or take the place of a run that has yet to be created.
func (g reachGuard) foreignIDs(ctx context.Context, by *model.Restriction, submissions ...*heddlev1.Submission) (map[uid.Workflow]bool, error) {
	if by == nil {
		return nil, nil
	}
	var claims []model.Claim
	for _, sub := range submissions {
		if id, err := wire.WorkflowID("id", sub.GetId()); err == nil { // the conversion refuses an invalid id
			claims = append(claims, model.Claim{By: by, Run: id})
		}
	}
	answers, err := g.decideAfterImport(ctx, claims)
	isForeign := map[uid.Workflow]bool{}
	for i, answer := range answers {
		if answer != model.InReach && answer != model.NoSuchRun {
			isForeign[claims[i].Run] = true
		}
	}
	return isForeign, err
}

// queuesNamedBy returns the queues in the request of a method that is limited byQueue.
func queuesNamedBy(request any) (queues []string) {
	switch m := request.(type) {
	case *heddlev1.PollRequest:
		for _, queue := range m.GetQueues() {
			queues = append(queues, queue.GetQueue())
		}
	case *heddlev1.StatsServiceHistoryRequest, *heddlev1.StatsServiceKindsRequest, *heddlev1.StatsServiceFailuresRequest:
		if queue := m.(interface{ GetQueue() string }).GetQueue(); queue != "" { // without one, they are about all queues in the scope
			queues = append(queues, queue)
		}
	case interface{ GetQueue() string }:
		queues = append(queues, m.GetQueue())
	}
	return queues
}

// runsNamedBy returns the runs in the request of a method that is limited byRun.
func runsNamedBy(request any) ([]uid.Workflow, error) {
	switch m := request.(type) {
	case *heddlev1.OperationServicePlanRequest:
		return runsOfCommands(m.GetCommands())
	case *heddlev1.FlowServiceRedirectMessagesRequest:
		from, fromErr := wire.JobID("messages.id", m.GetMessages().GetId())
		to, toErr := wire.JobID("to_id", cmp.Or(m.GetToId(), m.GetMessages().GetId()))
		return []uid.Workflow{from.Workflow, to.Workflow}, cmp.Or(fromErr, toErr)
	case *heddlev1.FlowServiceDropMessagesRequest:
		job, err := wire.JobID("messages.id", m.GetMessages().GetId())
		return []uid.Workflow{job.Workflow}, err
	case interface{ GetWorkflowId() string }:
		run, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
		return []uid.Workflow{run}, err
	case interface{ GetId() string }:
		job, err := wire.JobID("id", m.GetId())
		return []uid.Workflow{job.Workflow}, err
	}
	return nil, fmt.Errorf("a %T names no run", request)
}

// runsOfCommands returns the runs of the commands that Plan would pass to their handlers.
func runsOfCommands(commands []*heddlev1.PlannedCommand) (runs []uid.Workflow, err error) {
	for _, command := range commands[:min(len(commands), maxPlannedCommands)] { // Plan refuses a longer list
		message := command.ProtoReflect()
		field := message.WhichOneof(message.Descriptor().Oneofs().ByName("command"))
		if field == nil {
			continue
		}
		named, err := runsNamedBy(message.Get(field).Message().Interface())
		if err != nil {
			return nil, err
		}
		runs = append(runs, named...)
	}
	return runs, nil
}
