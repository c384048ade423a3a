package api

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// peerService is the PeerService.
type peerService struct {
	cluster   Cluster
	commander Commander
	limits    wire.Limits
}

var _ heddlev1connect.PeerServiceHandler = (*peerService)(nil)

// Meet tells another node who this one is.
func (s *peerService) Meet(ctx context.Context, req *connect.Request[heddlev1.PeerServiceMeetRequest]) (*connect.Response[heddlev1.PeerServiceMeetResponse], error) {
	if err := checkPeerCertificate(ctx, req.Msg.GetFrom().GetId()); err != nil {
		return nil, err
	}
	res, err := s.cluster.Meet(req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Join takes a node in.
func (s *peerService) Join(ctx context.Context, req *connect.Request[heddlev1.PeerServiceJoinRequest]) (*connect.Response[heddlev1.PeerServiceJoinResponse], error) {
	m := req.Msg.GetMember()
	for _, f := range []struct{ field, value string }{{"member.id", m.GetId()}, {"member.address", m.GetAddress()}, {"member.api", m.GetApi()}} {
		if err := wire.Text(f.field, f.value); err != nil {
			return nil, err
		}
	}
	speaks := m.GetId()
	if by := req.Msg.GetPassedOnBy(); by != "" {
		speaks = by
	}
	if err := checkPeerCertificate(ctx, speaks); err != nil {
		return nil, err
	}
	id, err := s.cluster.Join(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PeerServiceJoinResponse{ClusterId: id}), nil
}

// Hint wakes the dispatcher.
func (s *peerService) Hint(ctx context.Context, req *connect.Request[heddlev1.PeerServiceHintRequest]) (*connect.Response[heddlev1.PeerServiceHintResponse], error) {
	if err := checkPeerCertificate(ctx, ""); err != nil {
		return nil, err
	}
	lanes := make([]dispatch.LanePriority, len(req.Msg.GetLanes()))
	for i, l := range req.Msg.GetLanes() {
		lanes[i] = dispatch.LanePriority{Lane: dispatch.Lane{Route: l.GetRoute(), Key: l.GetKey()}, Priority: int16(l.GetPriority())}
	}
	s.cluster.Hint(Hint{Lanes: lanes, Cascades: req.Msg.GetCascades(), Expires: req.Msg.GetExpiresUs()})
	return connect.NewResponse(&heddlev1.PeerServiceHintResponse{}), nil
}

// Replace lets a submission take the place of the run that holds its unique key.
func (s *peerService) Replace(ctx context.Context, req *connect.Request[heddlev1.PeerServiceReplaceRequest]) (*connect.Response[heddlev1.PeerServiceReplaceResponse], error) {
	if err := checkPeerCertificate(ctx, ""); err != nil {
		return nil, err
	}
	holder, err := wire.WorkflowID("holder", req.Msg.GetHolder())
	if err != nil {
		return nil, err
	}
	sub, err := s.limits.Decode(req.Msg.GetSubmission())
	if err != nil {
		return nil, wire.Within("submission", err)
	}
	if sub.Unique == nil {
		return nil, wire.Invalid("submission.unique", "is empty")
	}
	caller := access.From(ctx)
	caller.Name = req.Msg.GetAuthor()
	run, err := s.commander.Replace(access.With(ctx, caller), holder, &sub)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PeerServiceReplaceResponse{Run: run.String()}), nil
}

// Reach tells whether the database answers this node.
func (s *peerService) Reach(ctx context.Context, _ *connect.Request[heddlev1.PeerServiceReachRequest]) (*connect.Response[heddlev1.PeerServiceReachResponse], error) {
	if err := checkPeerCertificate(ctx, ""); err != nil {
		return nil, err
	}
	if err := s.cluster.Reach(ctx); err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	return connect.NewResponse(&heddlev1.PeerServiceReachResponse{}), nil
}

// examineTimeout is how long Describe waits for Postgres. The node that asks has a second.
const examineTimeout = 300 * time.Millisecond

// Describe tells what this node knows.
func (s *peerService) Describe(ctx context.Context, req *connect.Request[heddlev1.PeerServiceDescribeRequest]) (*connect.Response[heddlev1.PeerServiceDescribeResponse], error) {
	if err := checkPeerCertificate(ctx, ""); err != nil {
		return nil, err
	}
	if req.Msg.GetExamine() {
		ctx, cancel := context.WithTimeout(ctx, examineTimeout)
		defer cancel()
		s.cluster.Examine(ctx)
	}
	return connect.NewResponse(&heddlev1.PeerServiceDescribeResponse{Status: s.cluster.Here()}), nil
}
