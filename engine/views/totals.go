package views

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Bounds of counting.
const (
	counted     = 10_000 // beyond, a count says "more"
	streamsRead = 300
	graphsRead  = 20_000 // rows of open jobs, and of batches
	dayBack     = 24 * time.Hour
)

func bounded(n int64) *heddlev1.Count {
	return &heddlev1.Count{N: min(n, counted), More: n > counted}
}

// Totals counts what stands on the page's rail, but for the workers. It takes
// some milliseconds however much there is: every count is bounded. What
// succeeded is left to the statistics.
func (v *Views) Totals(ctx context.Context) (*heddlev1.Totals, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	t, err := v.totals(ctx)
	if err != nil {
		return nil, fmt.Errorf("totals: %w", err)
	}
	return t, nil
}

func (v *Views) totals(ctx context.Context) (*heddlev1.Totals, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	// Leased jobs are among the due ones, so that many more are counted, and some
	// for those that start meanwhile.
	maxDue := int64(counted + counted/10 + min(v.leases().LeaseCount(), leasesRead))
	ready, err := v.rdb.ReadyCounts(ctx, db.ReadyCountsParams{Now: tables.TimeParam(now), MaxDue: int32(maxDue), MaxRows: counted + 1, MostStreams: streamsRead + 1})
	if err != nil {
		return nil, err
	}
	// After the rows: a job that has started meanwhile is not missing from both.
	running := int64(v.leases().LeaseCount())
	graphs, err := v.rdb.GraphCounts(ctx, db.GraphCountsParams{MaxRows: counted + 1, Rows: graphsRead})
	if err != nil {
		return nil, err
	}
	others, err := v.rdb.OtherCounts(ctx, db.OtherCountsParams{Since: tables.TimeParam(now.Add(-dayBack)), MaxRows: counted + 1})
	if err != nil {
		return nil, err
	}
	loneFlows, err := v.rdb.CountOpenLoneFlows(ctx, counted+1)
	if err != nil {
		return nil, err
	}
	t := &heddlev1.Totals{
		Scheduled: bounded(ready.Scheduled), Retryable: bounded(ready.Retryable),
		Running: &heddlev1.Count{N: running}, Blocked: bounded(graphs.Blocked + graphs.Parked),
		Failed: bounded(others.Failed), Cancelled: bounded(others.Cancelled), Skipped: bounded(others.Skipped), Unresolved: bounded(others.Unresolved),
		Workflows: bounded(graphs.Workflows + loneFlows), Batches: bounded(graphs.Running), Approvals: bounded(others.Approvals),
	}
	t.Available = bounded(max(ready.Due-running, 0))
	t.Available.More = t.Available.More || ready.Due >= maxDue
	many := ready.Streams > streamsRead
	later := ready.Scheduled+ready.Retryable > counted
	t.Available.More = t.Available.More || many
	t.Scheduled.More = t.Scheduled.More || many || later
	t.Retryable.More = t.Retryable.More || many || later
	t.Blocked.More = t.Blocked.More || graphs.JobsRead >= graphsRead || graphs.Workflows > counted
	t.Batches.More = t.Batches.More || graphs.BatchesRead >= graphsRead || graphs.Workflows > counted
	queues, err := v.rdb.ListQueues(ctx)
	if err != nil {
		return nil, err
	}
	t.Queues = int32(len(queues))
	for _, q := range queues {
		if q.Paused {
			t.PausedQueues++
		}
	}
	return t, nil
}
