package api

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// peerService implements the PeerService, which has the calls between engines apart from Raft's messages.
type peerService struct {
	cluster   Cluster
	commander Commander
	limits    wire.Limits
	kinds     Kinds
}

var _ heddlev1connect.PeerServiceHandler = (*peerService)(nil)

// anyPeer lets checkPeerCertificate accept the certificate of any engine of the cluster.
const anyPeer = ""

// Meet tells another engine who this one is.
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

// Join adds an engine to the cluster.
func (s *peerService) Join(ctx context.Context, req *connect.Request[heddlev1.PeerServiceJoinRequest]) (*connect.Response[heddlev1.PeerServiceJoinResponse], error) {
	member := req.Msg.GetMember()
	if err := wire.RequiredText("member.id", member.GetId()); err != nil {
		return nil, err
	}
	if err := wire.RequiredText("member.address", member.GetAddress()); err != nil {
		return nil, err
	}
	if err := wire.RequiredText("member.api", member.GetApi()); err != nil {
		return nil, err
	}
	// The request comes from the new member itself, or from a member that passes it on to the leader.
	sender := cmp.Or(req.Msg.GetPassedOnBy(), member.GetId())
	if err := checkPeerCertificate(ctx, sender); err != nil {
		return nil, err
	}
	clusterID, err := s.cluster.Join(ctx, req.Msg)
	return respond(&heddlev1.PeerServiceJoinResponse{ClusterId: clusterID}, err)
}

// Hint wakes the dispatcher, because the calling engine has committed new jobs.
func (s *peerService) Hint(ctx context.Context, req *connect.Request[heddlev1.PeerServiceHintRequest]) (*connect.Response[heddlev1.PeerServiceHintResponse], error) {
	if err := checkPeerCertificate(ctx, anyPeer); err != nil {
		return nil, err
	}
	lanes := make([]dispatch.LanePriority, len(req.Msg.GetLanes()))
	for i, lane := range req.Msg.GetLanes() {
		lanes[i] = dispatch.LanePriority{Lane: dispatch.Lane{Route: lane.GetRoute(), Key: lane.GetKey()}, Priority: int16(lane.GetPriority())}
	}
	s.cluster.Hint(Hint{Lanes: lanes, Cascades: req.Msg.GetCascades(), Expires: req.Msg.GetExpiresUs()})
	return connect.NewResponse(&heddlev1.PeerServiceHintResponse{}), nil
}

// Replace lets a submission that another engine has received replace the run that holds its unique
// key. Only the leader can do that. The audit log names the author of the submission.
func (s *peerService) Replace(ctx context.Context, req *connect.Request[heddlev1.PeerServiceReplaceRequest]) (*connect.Response[heddlev1.PeerServiceReplaceResponse], error) {
	if err := checkPeerCertificate(ctx, anyPeer); err != nil {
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
	if req.Msg.GetRestricted() {
		sub.By = &model.Restriction{Caller: req.Msg.GetAuthor()}
	}
	caller := access.From(ctx)
	caller.Name = req.Msg.GetAuthor()
	run, err := s.commander.Replace(access.With(ctx, caller), holder, &sub)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PeerServiceReplaceResponse{Run: run.String()}), nil
}

// ReloadKinds reads the stored defaults of kinds, because the leader has changed them.
func (s *peerService) ReloadKinds(ctx context.Context, _ *connect.Request[heddlev1.PeerServiceReloadKindsRequest]) (*connect.Response[heddlev1.PeerServiceReloadKindsResponse], error) {
	if err := checkPeerCertificate(ctx, anyPeer); err != nil {
		return nil, err
	}
	return respond(&heddlev1.PeerServiceReloadKindsResponse{}, s.kinds.Reload(ctx))
}

// Reach succeeds if the database answers this engine. A leader that gets no answer from the
// database asks the others, to learn whether one of them does.
func (s *peerService) Reach(ctx context.Context, req *connect.Request[heddlev1.PeerServiceReachRequest]) (*connect.Response[heddlev1.PeerServiceReachResponse], error) {
	if err := checkPeerCertificate(ctx, anyPeer); err != nil {
		return nil, err
	}
	if req.Msg.GetLogIn() {
		if err := s.cluster.LogIn(ctx); err != nil {
			return nil, connect.NewError(connect.CodeUnavailable, err)
		}
	}
	if err := s.cluster.Reach(ctx); err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	return connect.NewResponse(&heddlev1.PeerServiceReachResponse{LoggedIn: req.Msg.GetLogIn()}), nil
}

// databaseCheckTimeout is how long Describe waits for Postgres. The engine that calls waits only for a second.
const databaseCheckTimeout = 300 * time.Millisecond

// Describe returns the status of the cluster as far as this engine knows it. Engines also use it to find out which
// of them can call each other.
func (s *peerService) Describe(ctx context.Context, req *connect.Request[heddlev1.PeerServiceDescribeRequest]) (*connect.Response[heddlev1.PeerServiceDescribeResponse], error) {
	if err := checkPeerCertificate(ctx, anyPeer); err != nil {
		return nil, err
	}
	if caller := req.Msg.GetCaller(); caller != "" {
		s.cluster.ProbedBy(caller)
	}
	var reached map[string]bool
	if members := req.Msg.GetProbe(); len(members) > 0 {
		reached = s.cluster.Probe(ctx, members)
	}
	if req.Msg.GetExamine() {
		ctx, cancel := context.WithTimeout(ctx, databaseCheckTimeout)
		defer cancel()
		s.cluster.Examine(ctx)
	}
	return connect.NewResponse(&heddlev1.PeerServiceDescribeResponse{Status: s.cluster.Here(), Reached: reached}), nil
}
