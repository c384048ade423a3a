// Package openflows reads the open flows of an engine page by page, and writes and reads the files in which people
// keep them for tests. It starts no goroutine.
package openflows

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const (
	pageSize = 500
	// clockSlack allows for ids that were made a moment before their runs were stored.
	clockSlack = 5 * time.Second
)

// Export calls FlowService.Export.
type Export func(*heddlev1.FlowServiceExportRequest) (*heddlev1.FlowServiceExportResponse, error)

// Each calls visit once for each open flow that matches the filter, until that returns an error.
//
// The pages go from new runs to old ones. A flow that returns Again meanwhile continues as a new run, which those
// pages have passed. So Each then asks once more, for the runs that have begun since the first page.
func Each(export Export, filter *heddlev1.JobFilter, visit func(*heddlev1.OpenFlow) error) error {
	var since time.Time
	recent := map[string]bool{} // the flows that both passes may find
	pass := func(filter *heddlev1.JobFilter) (pages int, err error) {
		req := &heddlev1.FlowServiceExportRequest{Filter: filter, PageSize: pageSize}
		for ; pages == 0 || req.PageToken != ""; pages++ {
			page, err := export(req)
			if err != nil {
				return pages, err
			}
			if since.IsZero() {
				since = page.GetNow().AsTime().Add(-clockSlack).Truncate(time.Millisecond)
			}
			for _, open := range page.GetFlows() {
				if recent[open.GetId()] {
					continue
				}
				if open.GetJob().GetCreatedUs() >= since.UnixMicro() {
					recent[open.GetId()] = true
				}
				if err := visit(open); err != nil {
					return pages, err
				}
			}
			req.PageToken = page.GetNextPageToken()
		}
		return pages, nil
	}
	pages, err := pass(filter)
	if err != nil || pages == 1 {
		return err
	}
	later := &heddlev1.JobFilter{}
	proto.Merge(later, filter)
	if later.GetFrom().AsTime().Before(since) {
		later.From = timestamppb.New(since)
	}
	_, err = pass(later)
	return err
}
