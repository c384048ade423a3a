package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxHoldsShown bounds the resources in a forecast.
const maxHoldsShown = 100

// Backlogs count what is still to do.
type Backlogs interface {
	// Backlog returns what is open in a batch, 0 being the root; nil if it has ended.
	Backlog(ctx context.Context, id uid.Workflow, node int32) (*forecast.Backlog, error)
	// Due may be a moment old. Callers must not change it.
	Due(ctx context.Context) (*forecast.Due, error)
	// Closings returns the resources that are closed, and why.
	Closings(ctx context.Context) ([]model.Closing, error)
	// Describe may answer ErrNotLeader.
	Describe(ctx context.Context, names []string) ([]dispatch.Resource, error)
}

// Forecast says when a batch will end.
func (s *batchService) Forecast(ctx context.Context, req *connect.Request[heddlev1.BatchServiceForecastRequest]) (*connect.Response[heddlev1.BatchServiceForecastResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	node, err := wire.Node("node", req.Msg.GetNode())
	if err != nil {
		return nil, err
	}
	b, err := s.backlogs.Backlog(ctx, id, int32(node))
	if b == nil || err != nil {
		return respond(&heddlev1.BatchServiceForecastResponse{}, err)
	}
	resources, err := s.backlogs.Describe(ctx, b.Resources())
	if errors.Is(err, ErrNotLeader) {
		return respond(&heddlev1.BatchServiceForecastResponse{Unknown: "no leader is handing out jobs right now"}, nil)
	} else if err != nil {
		return nil, err
	}
	due, err := s.backlogs.Due(ctx)
	if err != nil {
		return nil, err
	}
	for _, k := range b.Kinds {
		if k.Due > 0 && !s.scheduler.Serving(k.Queue, k.Kind).Kind {
			b.Unknown = cmp.Or(b.Unknown, fmt.Sprintf("no connected worker handles kind %q in queue %q", k.Kind, k.Queue))
		}
	}
	return respond(forecastMessage(forecast.Of(b, resources, due), readClosingCauses(ctx, s.backlogs, anyClosed(resources)), time.Now()), nil)
}

func forecastMessage(f forecast.Forecast, why closingCauses, now time.Time) *heddlev1.BatchServiceForecastResponse {
	res := &heddlev1.BatchServiceForecastResponse{Least: durationpb.New(f.Least), Unknown: f.Unknown, HoldsTotal: int32(len(f.Holds))}
	if f.Unknown == "" {
		res.Most = durationpb.New(f.Most)
	}
	for _, h := range f.Holds[:min(len(f.Holds), maxHoldsShown)] {
		m := &heddlev1.Hold{Resource: h.Name, Jobs: h.Open - h.Jobs.Running, Due: h.Due, Full: h.Full, Text: why.explainResource(h.Resource, now)}
		if h.Least > 0 {
			m.Least = durationpb.New(h.Least)
		}
		if h.Closed {
			m.ClosedUntil = timestamppb.New(now.Add(time.Duration(h.OpensIn) * time.Microsecond))
		}
		if !h.Full {
			m.Text = fmt.Sprintf("%s lets %d jobs start in %v", h.Name, h.Limit.Rate, time.Duration(h.Limit.Per)*time.Microsecond)
		}
		res.Holds = append(res.Holds, m)
	}
	return res
}
