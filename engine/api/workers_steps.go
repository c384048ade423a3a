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
	"github.com/heddle-io/heddle/raftsched"
)

// Steps stores the results of steps inside handlers, so that later attempts do not repeat them.
type Steps interface {
	// Read returns a page of a job's stored steps, beginning behind the step whose name is after.
	// The lease must still be valid.
	Read(ctx context.Context, session uint64, job uid.Job, lease uint64, after string) (model.EarlierSteps, error)
	// ReadMany returns all stored steps for each lease, or nil if the lease is stale or the steps do not fit.
	ReadMany(ctx context.Context, session uint64, leases []raftsched.HeldLease) ([]*model.EarlierSteps, error)
	// Store returns one verdict for each step, in the same order, once the accepted ones are committed.
	Store(ctx context.Context, session uint64, steps []model.Step) []model.StoredStep
}

// ReadSteps returns the steps that earlier attempts of a job have stored.
func (s *workerService) ReadSteps(ctx context.Context, req *connect.Request[heddlev1.ReadStepsRequest]) (*connect.Response[heddlev1.ReadStepsResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	if len(m.GetLeases()) > 0 {
		return respond(s.readStepsOfMany(ctx, m))
	}
	job, err := wire.JobFromBytes(m.GetLease().GetWorkflowId(), m.GetLease().GetNode())
	if err != nil {
		return nil, wire.Within("lease", err)
	}
	if err := wire.OptionalText("after", m.GetAfter()); err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		return nil, ErrStaleLease
	}
	earlier, err := s.steps.Read(ctx, m.GetSession(), job, m.GetLease().GetLease(), m.GetAfter())
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ReadStepsResponse{
		More: earlier.More, Life: earlier.Life, Steps: stepMessages(earlier.Steps), FillsTolerantBatch: earlier.FillsTolerantBatch,
	}), nil
}

func (s *workerService) readStepsOfMany(ctx context.Context, m *heddlev1.ReadStepsRequest) (*heddlev1.ReadStepsResponse, error) {
	if m.GetLease() != nil || m.GetAfter() != "" {
		return nil, wire.Invalid("leases", "cannot be combined with lease or after; send them in separate requests")
	}
	if err := checkReadCount("leases", len(m.GetLeases())); err != nil {
		return nil, err
	}
	leases := make([]raftsched.HeldLease, len(m.GetLeases()))
	for i, lease := range m.GetLeases() {
		job, err := wire.JobFromBytes(lease.GetWorkflowId(), lease.GetNode())
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("leases[%d]", i), err)
		}
		leases[i] = raftsched.HeldLease{Job: job, ID: lease.GetLease()}
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		return nil, ErrStaleLease
	}
	found, err := s.steps.ReadMany(ctx, m.GetSession(), leases)
	if err != nil {
		return nil, err
	}
	res := &heddlev1.ReadStepsResponse{}
	for i, earlier := range found {
		if earlier != nil {
			res.Jobs = append(res.Jobs, &heddlev1.JobSteps{Read: int32(i), Life: earlier.Life, Steps: stepMessages(earlier.Steps)})
		}
	}
	return res, nil
}

func stepMessages(steps []model.Step) []*heddlev1.StoredStep {
	messages := make([]*heddlev1.StoredStep, len(steps))
	for i, step := range steps {
		messages[i] = &heddlev1.StoredStep{Name: step.Name, Result: step.Result}
	}
	return messages
}

// StoreSteps stores the results of steps, and returns a status for each. An invalid step does not
// keep the others from being stored.
func (s *workerService) StoreSteps(ctx context.Context, req *connect.Request[heddlev1.StoreStepsRequest]) (*connect.Response[heddlev1.StoreStepsResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	if n := len(m.GetSteps()); n > maxItemsPerCall {
		return nil, wire.Invalid("steps", "%d steps are over the limit of %d", n, maxItemsPerCall)
	}
	res := &heddlev1.StoreStepsResponse{Statuses: make([]heddlev1.ReportStatus, len(m.GetSteps()))}
	setStatus := func(index int, reported model.Reported) {
		res.Statuses[index] = reportStatuses[reported.Verdict]
		if reported.Reason != "" {
			res.Reasons = append(res.Reasons, &heddlev1.ReportReason{Report: int32(index), Text: reported.Reason})
		}
	}
	var valid []model.Step
	var isReplaced []bool    // for each valid step
	var requestIndexes []int // where each valid step is in the request
	for i, message := range m.GetSteps() {
		step, replaced, err := s.convertStep(message)
		if err != nil {
			setStatus(i, model.Reported{Verdict: model.Invalid, Reason: wire.Within(fmt.Sprintf("steps[%d]", i), err).Error()})
			continue
		}
		valid = append(valid, step)
		isReplaced = append(isReplaced, replaced)
		requestIndexes = append(requestIndexes, i)
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		for _, index := range requestIndexes {
			setStatus(index, model.Reported{Verdict: model.Stale})
		}
		return connect.NewResponse(res), nil
	}
	if len(valid) == 0 {
		return connect.NewResponse(res), nil
	}
	for i, stored := range s.steps.Store(ctx, m.GetSession(), valid) {
		setStatus(requestIndexes[i], stored.Reported)
		if isReplaced[i] && stored.Earlier == nil && stored.Verdict == model.Written {
			stored.Earlier = valid[i].Result
		}
		if stored.Earlier != nil { // the step is stored with another result, and the handler must go on with that one
			res.Earlier = append(res.Earlier, &heddlev1.EarlierStep{Step: int32(requestIndexes[i]), Result: stored.Earlier})
		}
	}
	return connect.NewResponse(res), nil
}

// convertStep checks and converts the result of a step, and reports whether it has replaced one that is too large.
func (s *workerService) convertStep(m *heddlev1.StepResult) (step model.Step, replaced bool, err error) {
	if err := decodingFault(m); err != nil {
		return model.Step{}, false, err
	}
	job, err := wire.JobFromBytes(m.GetLease().GetWorkflowId(), m.GetLease().GetNode())
	if err != nil {
		return model.Step{}, false, wire.Within("lease", err)
	}
	if err := wire.RequiredText("step.name", m.GetStep().GetName()); err != nil {
		return model.Step{}, false, err
	}
	result, replaced, err := s.limits.StepResultOf(m)
	if err != nil {
		return model.Step{}, false, err
	}
	if m.GetRanUs() < 0 {
		return model.Step{}, false, wire.Invalid("ran_us", "%d is negative", m.GetRanUs())
	}
	return model.Step{
		Job: job, Lease: m.GetLease().GetLease(), Name: m.GetStep().GetName(), Result: result, Ran: time.Duration(m.GetRanUs()) * time.Microsecond,
	}, replaced, nil
}
