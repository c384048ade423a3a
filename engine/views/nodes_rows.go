package views

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These bound the time that one request spends in skipOtherRows.
const (
	maxSkippedPages = 100
	maxSkippedBytes = 32 << 20
)

// RowFilter reports whether a job's headers have a row that the caller does not want.
type RowFilter func(headers map[string]string) bool

// skipOtherRows skips the pages that have only unwanted rows of some batches. It returns the node after which the next page
// starts, and the unwanted jobs on that page.
func (v *Views) skipOtherRows(ctx context.Context, id uid.Workflow, batches []int32, isOther RowFilter, after, size int32) (int32, map[int32]bool, error) {
	if len(batches) == 0 || isOther == nil {
		return after, nil, nil
	}
	others := map[int32]bool{}
	for skipped, bytes := 0, 0; ; skipped++ {
		jobs, err := v.readDB.RowsOfJobs(ctx, db.RowsOfJobsParams{WorkflowID: id, After: after, Batches: batches, MaxRows: size})
		if err != nil {
			return 0, nil, err
		}
		for _, job := range jobs {
			bytes += len(job.Opts)
			var options heddlev1.JobOptions
			_ = proto.Unmarshal(job.Opts, &options) // jobFromRow reports the error
			if isOther(options.GetHeaders()) {
				others[job.Node] = true
			}
		}
		if len(others) < int(size) || skipped == maxSkippedPages || bytes > maxSkippedBytes {
			return after, others, nil
		}
		after = jobs[size-1].Node
		clear(others)
	}
}
