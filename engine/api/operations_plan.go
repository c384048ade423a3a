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

// Plan says what commands would do, without doing it. It shares the code of the commands' own handlers.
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
		err := s.planCommand(ctx, plan, command)
		var cards []*heddlev1.PlannedCard
		if err == nil && plan.Preview != nil && (req.Msg.GetMaxCards() > 0 || plan.Preview.HasWaitingWork()) {
			cards, err = s.workflows.views.PlannedCards(ctx, plan.Preview, req.Msg)
		}
		if err == nil && plan.Preview != nil && plan.Preview.HasBlocked && !plan.Preview.MayShrink {
			plan.Preview.MayShrink, err = s.workflows.views.LeavesFailures(ctx, plan.Preview)
		}
		switch {
		case isCommandRefusal(err):
			res.Plans = append(res.Plans, &heddlev1.Plan{Refused: model.Reason(err), Omitted: plan.Retry.Omitted.Total(), Results: plan.Retry.Results, Despite: missingDespite(err)})
		case err != nil:
			return nil, fmt.Errorf("commands[%d]: %w", i, err)
		case plan.WhyNoEffect != "":
			res.Plans = append(res.Plans, &heddlev1.Plan{Refused: plan.WhyNoEffect})
		default:
			plans[i] = plan
			res.Plans = append(res.Plans, &heddlev1.Plan{
				Jobs: plan.Jobs, More: plan.More, Repeats: plan.TotalRepeats(), CancelsTakenBack: plan.Retry.CancelsTakenBack,
				RetryWarning: plan.Retry.Warning(), InDoubt: plan.Retry.InDoubt, Omitted: plan.Retry.Omitted.Total() + plan.Retry.OmittedStarted, Results: plan.Retry.Results,
				StartedRuns: plan.StartedRuns, Resolved: plan.Resolved, Cards: cards, RepeatsNote: plan.RepeatsNote(), RecipientWarnings: plan.RecipientWarnings,
			})
		}
	}
	model.OmitHandledRuns(slices.DeleteFunc(slices.Clone(plans), func(plan *model.Plan) bool { return plan == nil }))
	for i, plan := range plans {
		if plan != nil {
			res.Plans[i].Notes = plan.Notes()
			res.Plans[i].Summary = summaryOf(commands[i], plan, res.Plans[i].GetCards())
		}
		if req.Msg.GetMaxCards() == 0 { // the cards were counted only for the summary
			res.Plans[i].Cards = nil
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

// planCommand makes the dry run of a command. That bypasses the joinedRunInterceptor, so it does that interceptor's work itself.
func (s *operationService) planCommand(ctx context.Context, plan *model.Plan, c *heddlev1.PlannedCommand) error {
	err := s.tryPlanCommand(ctx, plan, c)
	joined, isJoined := errors.AsType[*model.JoinedError](err)
	if m := c.ProtoReflect(); isJoined && redirectToJoinedRun(m.Get(m.WhichOneof(m.Descriptor().Oneofs().Get(0))).Message().Interface(), joined) {
		return s.tryPlanCommand(ctx, plan, c)
	}
	return err
}

func (s *operationService) tryPlanCommand(ctx context.Context, plan *model.Plan, c *heddlev1.PlannedCommand) (err error) {
	dryRun := s.workflows.commander.DryRun(plan)
	switch c := c.GetCommand().(type) {
	case *heddlev1.PlannedCommand_Cancel:
		_, err = s.workflows.cancel(ctx, dryRun, c.Cancel)
	case *heddlev1.PlannedCommand_Retry:
		_, err = s.workflows.retry(ctx, dryRun, c.Retry)
	case *heddlev1.PlannedCommand_Rerun:
		res, err := s.workflows.rerun(ctx, dryRun, c.Rerun)
		plan.RecipientWarnings = res.GetRecipientWarnings()
		return err
	case *heddlev1.PlannedCommand_Dismiss:
		_, err = s.workflows.dismiss(ctx, dryRun, c.Dismiss)
	case *heddlev1.PlannedCommand_DismissMark:
		_, err = s.workflows.dismissMark(ctx, dryRun, c.DismissMark)
	case *heddlev1.PlannedCommand_GiveUp:
		_, err = s.workflows.giveUp(ctx, dryRun, c.GiveUp)
	case *heddlev1.PlannedCommand_RunNow:
		_, err = s.jobs.runNow(ctx, dryRun, c.RunNow)
	case *heddlev1.PlannedCommand_RetryWith:
		res, err := s.jobs.retryWith(ctx, dryRun, c.RetryWith)
		plan.RecipientWarnings = res.GetRecipientWarnings()
		return err
	case *heddlev1.PlannedCommand_Delete:
		*plan, err = s.planDelete(ctx, c.Delete)
	default:
		err = wire.Invalid("command", "is not set, or is one that this engine does not know; set one such as retry, or upgrade the engine")
	}
	return err
}

func (s *operationService) planDelete(ctx context.Context, m *heddlev1.DeleteRequest) (model.Plan, error) {
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return model.Plan{}, err
	}
	return s.operations.PlanDelete(ctx, id, m.GetWholeFlow())
}
