package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Cluster is the cluster of engine nodes as this one knows it.
type Cluster interface {
	// Here is what this node knows of itself and the others.
	Here() *heddlev1.ClusterServiceStatusResponse
	// Examine asks Postgres whether it works, so that Here can tell.
	Examine(ctx context.Context)
	// Stalled says why the leader hands out no jobs; "" if it does, or if there is none.
	Stalled(ctx context.Context) string
	// Status is Here, with what the other members say of themselves.
	Status(ctx context.Context) *heddlev1.ClusterServiceStatusResponse
	// Remove takes a member out for good; Transfer hands the leadership on and
	// tells to whom. Both answer ErrNotLeader on a node that does not lead.
	Remove(ctx context.Context, id string) error
	Transfer(ctx context.Context, to string) (leader string, err error)
	// Adopt takes the database from the cluster that owned it.
	Adopt(ctx context.Context, owner string) error

	// Meet and Join answer other nodes.
	Meet(req *heddlev1.PeerServiceMeetRequest) (*heddlev1.PeerServiceMeetResponse, error)
	Join(ctx context.Context, req *heddlev1.PeerServiceJoinRequest) (cluster string, err error)
	// Hint tells what another node has committed.
	Hint(hint Hint)
	// Reach tells, by nil, that the database answers this node now.
	Reach(ctx context.Context) error
}

// Hint is what a node tells the leader of rows it has committed: a wake-up,
// never a row (C4).
type Hint struct {
	Lanes []dispatch.LanePriority
	// Cascades: batches wait for their members to be moved.
	Cascades bool
	// Expires is the earliest time at which one of the rows does, in microseconds
	// since the Unix epoch; 0: none.
	Expires int64
}

// clusterService is the ClusterService.
type clusterService struct{ cluster Cluster }

var _ heddlev1connect.ClusterServiceHandler = (*clusterService)(nil)

// Status shows the cluster.
func (s *clusterService) Status(ctx context.Context, req *connect.Request[heddlev1.ClusterServiceStatusRequest]) (*connect.Response[heddlev1.ClusterServiceStatusResponse], error) {
	if req.Msg.GetHere() {
		s.cluster.Examine(ctx)
		return connect.NewResponse(s.cluster.Here()), nil
	}
	return connect.NewResponse(s.cluster.Status(ctx)), nil
}

// Remove takes a member out.
func (s *clusterService) Remove(ctx context.Context, req *connect.Request[heddlev1.ClusterServiceRemoveRequest]) (*connect.Response[heddlev1.ClusterServiceRemoveResponse], error) {
	if err := wire.Text("id", req.Msg.GetId()); err != nil {
		return nil, err
	}
	if err := s.cluster.Remove(ctx, req.Msg.GetId()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ClusterServiceRemoveResponse{}), nil
}

// Transfer hands the leadership on.
func (s *clusterService) Transfer(ctx context.Context, req *connect.Request[heddlev1.ClusterServiceTransferRequest]) (*connect.Response[heddlev1.ClusterServiceTransferResponse], error) {
	leader, err := s.cluster.Transfer(ctx, req.Msg.GetTo())
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ClusterServiceTransferResponse{Leader: leader}), nil
}

// Adopt takes the database over.
func (s *clusterService) Adopt(ctx context.Context, req *connect.Request[heddlev1.ClusterServiceAdoptRequest]) (*connect.Response[heddlev1.ClusterServiceAdoptResponse], error) {
	if err := wire.Text("owner", req.Msg.GetOwner()); err != nil {
		return nil, err
	}
	if err := s.cluster.Adopt(ctx, req.Msg.GetOwner()); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ClusterServiceAdoptResponse{}), nil
}
