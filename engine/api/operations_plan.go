package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxPlannedCommands bounds the commands in one call of Plan.
const maxPlannedCommands = 10

// Plan says what commands would do, without doing it. It calls the commands' own handlers, with a
// model.Plan in the context. The store then only reads, and fills in that plan.
func (s *operationService) Plan(ctx context.Context, req *connect.Request[heddlev1.OperationServicePlanRequest]) (*connect.Response[heddlev1.OperationServicePlanResponse], error) {
	commands := req.Msg.GetCommands()
	if len(commands) < 1 || len(commands) > maxPlannedCommands {
		return nil, wire.Invalid("commands", "has %d commands; give 1 to %d", len(commands), maxPlannedCommands)
	}
	if err := wire.Between("max_cards", req.Msg.GetMaxCards(), 0, maxCards); err != nil {
		return nil, err
	}
	res := &heddlev1.OperationServicePlanResponse{}
	plans := make([]*model.Plan, len(commands)) // nil for a command that would be refused
	for i, command := range commands {
		plan := &model.Plan{}
		err := s.runCommand(model.WithPlan(ctx, plan), command)
		var cards []*heddlev1.PlannedCard
		if err == nil && plan.Preview != nil && req.Msg.GetMaxCards() > 0 {
			cards, err = s.workflows.views.PlannedCards(ctx, plan.Preview, req.Msg)
		}
		if err == nil && plan.Preview != nil && plan.Preview.HasBlocked && !plan.Preview.MayShrink {
			plan.Preview.MayShrink, err = s.workflows.views.LeavesFailures(ctx, plan.Preview)
		}
		switch {
		case isCommandRefusal(err):
			res.Plans = append(res.Plans, &heddlev1.Plan{Refused: model.Reason(err), Omitted: plan.Retry.Omitted.Total(), Results: plan.Retry.Results})
		case err != nil:
			return nil, fmt.Errorf("commands[%d]: %w", i, err)
		case plan.WhyNoEffect != "":
			res.Plans = append(res.Plans, &heddlev1.Plan{Refused: plan.WhyNoEffect})
		default:
			plans[i] = plan
			res.Plans = append(res.Plans, &heddlev1.Plan{
				Jobs: plan.Jobs, More: plan.More, Repeats: plan.TotalRepeats(), CancelsTakenBack: plan.Retry.CancelsTakenBack,
				RetryWarning: plan.Retry.Warning(), InDoubt: plan.Retry.InDoubt, Omitted: plan.Retry.Omitted.Total(), Results: plan.Retry.Results,
				StartedRuns: plan.StartedRuns, Resolved: plan.Resolved, Cards: cards, RepeatsNote: plan.RepeatsNote(),
			})
		}
	}
	model.OmitHandledRuns(slices.DeleteFunc(slices.Clone(plans), func(plan *model.Plan) bool { return plan == nil }))
	for i, plan := range plans {
		if plan != nil {
			res.Plans[i].Notes = plan.Notes()
			res.Plans[i].Summary = summaryOf(commands[i], plan, res.Plans[i].GetCards())
		}
	}
	return connect.NewResponse(res), nil
}

// summaryOf returns the summary of a retry or rerun, and nil for other commands.
func summaryOf(command *heddlev1.PlannedCommand, plan *model.Plan, cards []*heddlev1.PlannedCard) *heddlev1.PlanSummary {
	if command.GetRetry() == nil && command.GetRerun() == nil {
		return nil
	}
	return plan.Summary(plan.Extent(cards))
}

// isCommandRefusal reports whether a well-formed command does not apply to its node. That is a
// result of Plan, and not its failure. dag.ErrInvalid means that the node is of the wrong sort.
func isCommandRefusal(err error) bool {
	return errors.Is(err, model.ErrRefused) || errors.Is(err, model.ErrNotFound) || errors.Is(err, dag.ErrInvalid) || errors.Is(err, errNoNode)
}

// runCommand passes a command to its handler. ctx must have a plan, or the command takes effect.
func (s *operationService) runCommand(ctx context.Context, c *heddlev1.PlannedCommand) error {
	switch c := c.GetCommand().(type) {
	case *heddlev1.PlannedCommand_Cancel:
		return callHandler(ctx, s.workflows.Cancel, c.Cancel)
	case *heddlev1.PlannedCommand_Retry:
		return callHandler(ctx, s.workflows.Retry, c.Retry)
	case *heddlev1.PlannedCommand_Rerun:
		return callHandler(ctx, s.workflows.Rerun, c.Rerun)
	case *heddlev1.PlannedCommand_Dismiss:
		return callHandler(ctx, s.workflows.Dismiss, c.Dismiss)
	case *heddlev1.PlannedCommand_DismissMark:
		return callHandler(ctx, s.workflows.DismissMark, c.DismissMark)
	case *heddlev1.PlannedCommand_GiveUp:
		return callHandler(ctx, s.workflows.GiveUp, c.GiveUp)
	case *heddlev1.PlannedCommand_Delete:
		return callHandler(ctx, s.planDelete, c.Delete)
	case *heddlev1.PlannedCommand_RunNow:
		return callHandler(ctx, s.jobs.RunNow, c.RunNow)
	case *heddlev1.PlannedCommand_RetryWith:
		return callHandler(ctx, s.jobs.RetryWith, c.RetryWith)
	}
	return wire.Invalid("command", "is not set, or is one that this engine does not know; set one such as retry, or upgrade the engine")
}

// planDelete stands in for the handler of Delete, which ignores the plan in a context and would really delete.
func (s *operationService) planDelete(ctx context.Context, req *connect.Request[heddlev1.DeleteRequest]) (*connect.Response[heddlev1.DeleteResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err == nil {
		*model.PlanOf(ctx), err = s.operations.PlanDelete(ctx, id, req.Msg.GetWholeFlow())
	}
	return respond(&heddlev1.DeleteResponse{}, err)
}

// callHandler calls a handler directly. That bypasses the joinedRunInterceptor, so it does that
// interceptor's work itself.
func callHandler[Req, Res any](ctx context.Context, handler func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), m *Req) error {
	_, err := handler(ctx, connect.NewRequest(m))
	var joined *model.JoinedError
	if errors.As(err, &joined) && redirectToJoinedRun(m, joined) {
		_, err = handler(ctx, connect.NewRequest(m))
	}
	return err
}
