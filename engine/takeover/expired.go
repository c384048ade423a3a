package takeover

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ExpiredJob is a job whose wait in its queue, or whose deadline, is over.
type ExpiredJob struct {
	Job    uid.Job
	Lane   dispatch.LanePriority
	Turn   int32
	Batch  int32 // -1: a lone job
	Flags  int32
	Reason string // its error, if it is not running: retry.PastWait or retry.PastDeadline
}

// Expired lists jobs whose time is over, the oldest first, leased ones among
// them, and when the next one follows (zero: none in sight). While a workflow
// is paused the waits of its jobs do not end.
func (r *Reader) Expired(ctx context.Context, limit int) (jobs []ExpiredJob, next time.Time, err error) {
	first, err := r.queries.FirstExpiry(ctx)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("find the first expiry: %w", err)
	}
	if len(first) == 0 {
		return nil, time.Time{}, nil
	}
	if !first[0].Past { // mostly: an idle engine asks one thing
		return nil, first[0].ExpiresAt.Time, nil
	}
	rows, err := r.queries.ExpiredJobs(ctx, int32(min(limit, math.MaxInt32)))
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("find expired jobs: %w", err)
	}
	for _, row := range rows {
		lane := dispatch.LanePriority{Lane: dispatch.Lane{Route: row.Route, Key: row.Key}, Priority: row.Priority}
		j := ExpiredJob{Job: uid.Job{Workflow: row.WorkflowID, Node: row.Node}, Lane: lane, Turn: row.Turn, Batch: -1, Reason: retry.PastWait}
		if row.Batch != nil {
			j.Batch = *row.Batch
		}
		if row.Flags != nil {
			j.Flags = *row.Flags
		}
		if row.Deadline {
			j.Reason = retry.PastDeadline
		}
		jobs = append(jobs, j)
	}
	times, err := r.queries.NextExpiry(ctx)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, time.Time{}, fmt.Errorf("find the next expiry: %w", err)
	}
	if len(times) > 0 {
		next = times[0].Time
	}
	return jobs, next, nil
}
