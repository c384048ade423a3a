package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxHoldsShown bounds how many of the resources that slow a batch down are listed in its forecast.
const maxHoldsShown = 100

// maxWaitingExplained bounds the groups of waiting jobs in a forecast.
const maxWaitingExplained = 5

// Backlogs counts the jobs that have yet to run, and knows the limits that they wait for.
type Backlogs interface {
	// Backlog returns the unfinished work of a batch, or nil if the batch has ended. Node 0 is the workflow.
	Backlog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error)
	// Due counts the due jobs of all workflows by the resources that they use. The result may be a
	// moment old. Callers share it, and must not change it.
	Due(ctx context.Context) (*forecast.Due, error)
	// Closings returns the resources that are closed, and why, unless the caller is restricted.
	Closings(ctx context.Context) ([]model.Closing, error)
	// Describe returns the limits and the current use of the named resources. It may return ErrNotLeader.
	Describe(ctx context.Context, names []string) ([]dispatch.Resource, error)
}

// Forecast estimates when a batch will end, and says which limits slow it down and why its jobs are waiting.
func (s *batchService) Forecast(ctx context.Context, req *connect.Request[heddlev1.BatchServiceForecastRequest]) (*connect.Response[heddlev1.BatchServiceForecastResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	node, err := wire.Node("node", req.Msg.GetNode())
	if err != nil {
		return nil, err
	}
	backlog, err := s.backlogs.Backlog(ctx, id, int32(node))
	if backlog == nil || err != nil {
		return respond(&heddlev1.BatchServiceForecastResponse{}, err)
	}
	resources, err := s.backlogs.Describe(ctx, backlog.Resources())
	if errors.Is(err, ErrNotLeader) {
		return connect.NewResponse(&heddlev1.BatchServiceForecastResponse{Unknown: "no leader is dispatching jobs right now"}), nil
	}
	if err != nil {
		return nil, err
	}
	due, err := s.backlogs.Due(ctx)
	if err != nil {
		return nil, err
	}
	for _, route := range backlog.Kinds {
		if route.Due > 0 && !s.scheduler.Serving(route.Queue, route.Kind).Kind {
			backlog.Unknown = cmp.Or(backlog.Unknown, fmt.Sprintf("no connected worker handles kind %q in queue %q", route.Kind, route.Queue))
		}
	}
	estimate := forecast.Of(backlog, resources, due)
	causes := readClosingCauses(ctx, s.backlogs, anyClosed(resources))
	res := forecastMessage(estimate, causes, time.Now())
	res.Waiting, err = s.explainWaiting(ctx, id, backlog)
	return respond(res, err)
}

// explainWaiting explains an example of the groups that wait for a person, and then of the largest groups.
func (s *batchService) explainWaiting(ctx context.Context, id uid.Workflow, backlog *forecast.Backlog) (explained []*heddlev1.WaitingJobs, err error) {
	for _, held := range backlog.Held {
		reason := &heddlev1.Reason{Code: "held", Text: held.Text, Nodes: []int32{held.Node}}
		explained = append(explained, &heddlev1.WaitingJobs{Kind: held.Kind, Jobs: 1, Node: held.Node, State: heddlev1.State_STATE_FAILED, Reasons: []*heddlev1.Reason{reason}})
	}
	groups := backlog.Waiting
	urgency := map[string]int{builtin.ApprovalKind: 2, builtin.SignalKind: 1}
	slices.SortStableFunc(groups, func(a, b forecast.Waiting) int {
		return cmp.Or(cmp.Compare(urgency[b.Kind], urgency[a.Kind]), cmp.Compare(b.Jobs, a.Jobs))
	})
	for _, group := range groups[:min(len(groups), maxWaitingExplained-len(explained))] {
		const callsExplained = 0 // the calls of flows are groups of their own
		res, err := s.jobs.explain(ctx, uid.Job{Workflow: id, Node: group.Example}, new(callsExplained))
		if errors.Is(err, model.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		reasons := slices.DeleteFunc(res.GetReasons(), func(r *heddlev1.Reason) bool { return r.GetCode() == "ahead" })
		if len(reasons) > 0 && !hasEnded(res.GetState()) && res.GetState() != heddlev1.State_STATE_RUNNING {
			explained = append(explained, &heddlev1.WaitingJobs{Kind: group.Kind, Jobs: group.Jobs, Node: group.Example, State: res.GetState(), Reasons: reasons})
		}
	}
	return explained, nil
}

// forecastMessage converts a forecast. Each of its holds is a resource whose limit slows the batch down.
func forecastMessage(estimate forecast.Forecast, causes closingCauses, now time.Time) *heddlev1.BatchServiceForecastResponse {
	res := &heddlev1.BatchServiceForecastResponse{Least: durationpb.New(estimate.Least), Unknown: estimate.Unknown, HoldsTotal: int32(len(estimate.Holds))}
	if estimate.Unknown == "" {
		res.Most = durationpb.New(estimate.Most)
	}
	for _, hold := range estimate.Holds[:min(len(estimate.Holds), maxHoldsShown)] {
		message := &heddlev1.Hold{Resource: hold.Name, Jobs: hold.Open - hold.Jobs.Running, Due: hold.Due, Full: hold.Full}
		if hold.Least > 0 {
			message.Least = durationpb.New(hold.Least)
		}
		if hold.Closed {
			message.ClosedUntil = timestamppb.New(now.Add(time.Duration(hold.OpensIn) * time.Microsecond))
		}
		if hold.Full {
			message.Text = causes.explainResource(hold.Resource, now)
		} else {
			message.Text = fmt.Sprintf("%s is rate limited to %d jobs per %v", hold.Name, hold.Limit.Rate, time.Duration(hold.Limit.Per)*time.Microsecond)
		}
		res.Holds = append(res.Holds, message)
	}
	return res
}
