package sdktest

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/rules/approval"
	heddle "github.com/heddle-io/heddle/sdk"
)

func (s *simServer) routeCommands() {
	const stream = heddlev1connect.WorkflowServiceSubmitStreamProcedure
	s.mux.Handle(stream, connect.NewClientStreamHandler(stream, s.e.serveStream))
	s.mux.Handle(heddlev1connect.WorkflowServiceSubmitProcedure, connect.NewUnaryHandler(heddlev1connect.WorkflowServiceSubmitProcedure, s.e.serveSubmit))
	route(s, heddlev1connect.WorkflowServicePostProcedure, s.post)
	routePlain(s, heddlev1connect.WorkflowServiceAppendProcedure, s.appendNodes)
	routePlain(s, heddlev1connect.WorkflowServiceAppendPartProcedure, s.appendPart)
	routePlain(s, heddlev1connect.WorkflowServiceSignalProcedure, s.signal)
	routePlain(s, heddlev1connect.ApprovalServiceDecideProcedure, s.decide)
	routePlain(s, heddlev1connect.WorkflowServiceRetryProcedure, s.e.serveRetry)
	routePlain(s, heddlev1connect.WorkflowServiceRerunProcedure, s.rerun)
	routePlain(s, heddlev1connect.WorkflowServiceDismissProcedure, s.e.serveDismiss)
	routePlain(s, heddlev1connect.WorkflowServiceCancelProcedure, s.e.serveCancel)
	routePlain(s, heddlev1connect.WorkflowServiceSealProcedure, func(req *heddlev1.SealRequest) (*heddlev1.SealResponse, error) {
		return &heddlev1.SealResponse{}, s.command(req, dag.Event{Kind: dag.Seal})
	})
	routePlain(s, heddlev1connect.WorkflowServiceGiveUpProcedure, func(req *heddlev1.GiveUpRequest) (*heddlev1.GiveUpResponse, error) {
		return &heddlev1.GiveUpResponse{}, s.command(req, dag.Event{Kind: dag.GiveUp})
	})
}

// prepareSubmission checks a submission, and moves its start and its tags to its jobs.
func (s *simServer) prepareSubmission(work *heddlev1.Submission) error {
	if err := s.prepare(work); err != nil {
		return err
	}
	for _, node := range nodesOf(work) {
		if work.GetRunAt() != nil && node.GetWait().GetFor() != nil {
			return notSimulated("run_at in a graph that has a wait with a duration")
		}
		asTheSDKWrites(flow.Spec(node), work)
	}
	return nil
}

func (s *simServer) command(req pathRequest, event dag.Event) error {
	r, _, err := s.e.findNode(req)
	if err == nil {
		r.commandAt(event, req.GetPath())
	}
	return err
}

func (s *simServer) rerun(req *heddlev1.RerunRequest) (*heddlev1.RerunResponse, error) {
	r, _, err := s.e.findNode(req)
	if err != nil {
		return nil, err
	}
	if len(req.GetOtherNodes()) > 0 || req.GetUnstarted() {
		return nil, notSimulated("other_nodes or unstarted in a rerun")
	}
	before := slices.Clone(r.sim.Nodes())
	if err := r.rerun(req.GetPath(), req.GetArgs(), req.GetOnly()); err != nil {
		return nil, err
	}
	return &heddlev1.RerunResponse{Jobs: r.countRevived(before)}, nil
}

// countRevived counts the jobs that had ended after a run or a cancel, and are open again, and those newly owed a retry.
func (r *Run) countRevived(before []dag.Node) (jobs int32) {
	for _, n := range before {
		now := r.sim.Node(n.ID)
		isRevived := n.State == dag.Ended && !n.SkippedWithoutRunning() && now.State != dag.Ended
		if !n.IsBatch && (isRevived || now.RetryOwed && !n.RetryOwed) {
			jobs++
		}
	}
	return jobs
}

func (s *simServer) post(ctx context.Context, req *heddlev1.PostRequest) (res *heddlev1.PostResponse, err error) {
	if !waitsForReply(req) {
		return s.e.servePost(req)
	}
	err = s.drive(ctx, func() error {
		res, err = s.e.servePost(req)
		return err
	})
	return res, err
}

func (s *simServer) signal(req *heddlev1.SignalRequest) (*heddlev1.SignalResponse, error) {
	if _, _, err := s.e.findNode(req); err != nil {
		return nil, err
	}
	return s.e.serveSignal(req)
}

func (s *simServer) decide(req *heddlev1.ApprovalServiceDecideRequest) (*heddlev1.ApprovalServiceDecideResponse, error) {
	r, id, err := s.e.findNode(req)
	if err != nil {
		return nil, err
	}
	decision := req.GetDecision()
	signal := approval.Signal{IsYes: decision.GetReject() == "", Reject: decision.GetReject(), By: decision.GetBy()}
	if signal.IsYes {
		question := r.jobs[id].wait.GetQuestion()
		if question == nil {
			return nil, fmt.Errorf("%s is not waiting for a decision, so it cannot be approved or rejected", r.called(id))
		}
		signal.Value, err = s.e.encodeApproval(question, decision)
		if err != nil {
			return nil, fmt.Errorf("%w: decision: %w", heddle.ErrInvalid, err)
		}
	}
	res, err := r.respondToSignal(id, signal)
	return &heddlev1.ApprovalServiceDecideResponse{State: res.GetState(), Error: res.GetError(), NotTaken: res.GetNotTaken()}, err
}

func (s *simServer) appendNodes(req *heddlev1.AppendRequest) (*heddlev1.AppendResponse, error) {
	if req.GetLease() == nil || req.GetBatch() != "" {
		return nil, notSimulated("appending to a run from outside its handlers")
	}
	a, err := s.leased(req.GetLease().GetLease())
	if err != nil {
		return nil, err
	}
	first := len(a.r.jobs)
	err = a.appendOnce(req.GetKey(), req.GetGraph())
	added := min(len(a.r.jobs)-first, len(req.GetGraph().GetNodes())) // the jobs of parts do not count
	return &heddlev1.AppendResponse{FirstNode: int32(first), Nodes: int32(added), Created: added > 0}, err
}

func (s *simServer) appendPart(req *heddlev1.AppendPartRequest) (*heddlev1.AppendPartResponse, error) {
	if req.GetLease() == nil {
		return nil, notSimulated("appending to a run from outside its handlers")
	}
	a, err := s.leased(req.GetLease().GetLease())
	if err != nil {
		return nil, err
	}
	return &heddlev1.AppendPartResponse{}, a.r.storePart(req)
}
