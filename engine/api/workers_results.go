package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// ReadResults returns results for several handlers. A path cannot leave the workflow of its lease, so a valid lease is
// the only permission that a read needs.
func (s *workerService) ReadResults(ctx context.Context, req *connect.Request[heddlev1.ReadResultsRequest]) (*connect.Response[heddlev1.ReadResultsResponse], error) {
	m := req.Msg
	if err := cmp.Or(checkSession(m.GetSession()), checkReadCount("reads", len(m.GetReads()))); err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		return nil, ErrStaleLease
	}
	reads := make([]model.ResultRead, 0, len(m.GetReads()))
	for i, read := range m.GetReads() {
		job, err := wire.JobFromBytes(read.GetLease().GetWorkflowId(), read.GetLease().GetNode())
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("reads[%d].lease", i), err)
		}
		lease, _, isRunning := s.scheduler.LeaseOf(job)
		holdsLease := isRunning && lease.ID == read.GetLease().GetLease() && lease.Session == m.GetSession()
		if holdsLease && wire.Path("path", read.GetPath()) == nil { // one handler's invalid path must not fail the other reads
			reads = append(reads, model.ResultRead{Reader: job, Path: read.GetPath(), Index: int32(i)})
		}
	}
	results, err := s.reader.SharedResults(ctx, reads)
	return respond(&heddlev1.ReadResultsResponse{Results: results}, err)
}

func checkReadCount(field string, count int) error {
	if count > maxItemsPerCall {
		return wire.Invalid(field, "%d reads are over the limit of %d; send them in several requests", count, maxItemsPerCall)
	}
	return nil
}
