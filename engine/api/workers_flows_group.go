package api

import (
	"context"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxOtherFlows is how many further flows one ReadCalls may ask for.
const maxOtherFlows = 1000

// firstFlowRead returns what a request asks for in its own fields.
func firstFlowRead(m *heddlev1.ReadCallsRequest) *heddlev1.FlowRead {
	return &heddlev1.FlowRead{Lease: m.GetLease(), From: m.GetFrom(), Earlier: m.GetEarlier()}
}

// readFlowGroup answers a request for several flows. lease is that of the first one. A flow is left out unless
// its lease is valid and the shared read has all of it, so that no flow fails or holds up the others.
func (s *workerService) readFlowGroup(ctx context.Context, lease LeaseRef, m *heddlev1.ReadCallsRequest) (*heddlev1.ReadCallsResponse, error) {
	reads, requestIndexes, err := s.convertOtherReads(ctx, m)
	if err != nil {
		return nil, err
	}
	selection, err := callSelectionOf(firstFlowRead(m))
	if err != nil {
		return nil, err
	}
	if s.flows.IsLeased(lease) {
		reads = append(reads, model.FlowRead{Job: lease.Job, Calls: selection})
	}
	states, err := s.flows.ReadGroup(ctx, reads)
	if err != nil {
		return nil, err
	}
	res := &heddlev1.ReadCallsResponse{}
	for i, state := range states {
		if state == nil {
			continue
		}
		s.announceAbilities(state)
		if i < len(requestIndexes) {
			res.Others = append(res.Others, &heddlev1.OtherFlowState{Read: requestIndexes[i], State: state})
		} else {
			res.State = state
		}
	}
	return res, nil
}

// convertOtherReads checks the other flows of a request. It returns the valid ones, with their indexes.
// The worker reads each of the rest alone, and then learns what is wrong with it.
func (s *workerService) convertOtherReads(ctx context.Context, m *heddlev1.ReadCallsRequest) (reads []model.FlowRead, requestIndexes []int32, err error) {
	if n := len(m.GetOthers()); n > maxOtherFlows {
		return nil, nil, wire.Invalid("others", "%d flows are over the limit of %d", n, maxOtherFlows)
	}
	for i, other := range m.GetOthers() {
		lease, leaseErr := s.checkRoundLease(ctx, m.GetSession(), other.GetLease())
		selection, selectionErr := callSelectionOf(other)
		if leaseErr == nil && selectionErr == nil && s.flows.IsLeased(lease) {
			reads = append(reads, model.FlowRead{Job: lease.Job, Calls: selection})
			requestIndexes = append(requestIndexes, int32(i))
		}
	}
	return reads, requestIndexes, nil
}
