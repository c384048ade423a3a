package api

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Steps keep what handlers store of their work for their next attempt.
type Steps interface {
	// Read returns what is stored behind the step of a name, to an attempt that goes on.
	Read(ctx context.Context, session uint64, job uid.Job, lease uint64, after string) (model.EarlierSteps, error)
	// Store answers in the order given, when the answers are durable.
	Store(ctx context.Context, session uint64, steps []model.Step) []model.StoredStep
}

// ReadSteps shows an attempt what the ones before it have stored.
func (s *workerService) ReadSteps(ctx context.Context, req *connect.Request[heddlev1.ReadStepsRequest]) (*connect.Response[heddlev1.ReadStepsResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	job, err := wire.JobFromBytes(m.GetLease().GetWorkflowId(), m.GetLease().GetNode())
	if err != nil {
		return nil, wire.Within("lease", err)
	}
	if err := wire.Key("after", m.GetAfter()); err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		return nil, ErrStaleLease
	}
	earlier, err := s.steps.Read(ctx, m.GetSession(), job, m.GetLease().GetLease(), m.GetAfter())
	if err != nil {
		return nil, err
	}
	answer := &heddlev1.ReadStepsResponse{More: earlier.More, Life: earlier.Life, Steps: make([]*heddlev1.StoredStep, len(earlier.Steps))}
	for i, step := range earlier.Steps {
		answer.Steps[i] = &heddlev1.StoredStep{Name: step.Name, Result: step.Result}
	}
	return connect.NewResponse(answer), nil
}

// StoreSteps stores the results of steps. One at fault does not keep the others from it.
func (s *workerService) StoreSteps(ctx context.Context, req *connect.Request[heddlev1.StoreStepsRequest]) (*connect.Response[heddlev1.StoreStepsResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	if n := len(m.GetSteps()); n > maxItemsPerCall {
		return nil, wire.Invalid("steps", "%d steps are over the limit of %d", n, maxItemsPerCall)
	}
	var (
		sound  []model.Step
		places []int // of those that can be taken
	)
	answer := &heddlev1.StoreStepsResponse{Statuses: make([]heddlev1.ReportStatus, len(m.GetSteps()))}
	tell := func(place int, r model.Reported) {
		answer.Statuses[place] = reportStatuses[r.Verdict]
		if r.Reason != "" {
			answer.Reasons = append(answer.Reasons, &heddlev1.ReportReason{Report: int32(place), Text: r.Reason})
		}
	}
	for i, r := range m.GetSteps() {
		step, err := s.convertStep(r)
		if err != nil {
			tell(i, model.Reported{Verdict: model.Invalid, Reason: wire.Within(fmt.Sprintf("steps[%d]", i), err).Error()})
			continue
		}
		sound, places = append(sound, step), append(places, i)
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		for _, place := range places {
			tell(place, model.Reported{Verdict: model.Stale})
		}
		sound = nil
	}
	if len(sound) == 0 {
		return connect.NewResponse(answer), nil
	}
	for k, stored := range s.steps.Store(ctx, m.GetSession(), sound) {
		tell(places[k], stored.Reported)
		if stored.Earlier != nil {
			answer.Earlier = append(answer.Earlier, &heddlev1.EarlierStep{Step: int32(places[k]), Result: stored.Earlier})
		}
	}
	return connect.NewResponse(answer), nil
}

// convertStep checks and converts the result of a step.
func (s *workerService) convertStep(r *heddlev1.StepResult) (model.Step, error) {
	job, err := wire.JobFromBytes(r.GetLease().GetWorkflowId(), r.GetLease().GetNode())
	if err != nil {
		return model.Step{}, wire.Within("lease", err)
	}
	if err := wire.Text("step.name", r.GetStep().GetName()); err != nil {
		return model.Step{}, err
	}
	result, err := s.limits.Result(r.GetStep().GetResult(), "")
	if err != nil {
		return model.Step{}, wire.Within("step", err)
	}
	if r.GetRanUs() < 0 {
		return model.Step{}, wire.Invalid("ran_us", "%d is negative", r.GetRanUs())
	}
	return model.Step{
		Job: job, Lease: r.GetLease().GetLease(), Name: r.GetStep().GetName(), Result: result, Ran: time.Duration(r.GetRanUs()) * time.Microsecond,
	}, nil
}
