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

// ExpiredJob is a job that has waited too long in its queue, or is past its deadline.
type ExpiredJob struct {
	Job  uid.Job
	Lane dispatch.LanePriority
	Turn int32
	// Batch is the node of the job's batch, or -1 for a lone job.
	Batch int32
	Flags int32
	// Reason is the error with which the job ends unless it is running: retry.PastWait or retry.PastDeadline.
	Reason string
}

// Expired returns up to limit expired jobs, the oldest first, including leased ones. It also returns when the next job
// expires, or zero if it knows of none. The limit on the wait in the queue does not apply while a workflow is paused.
func (r *Reader) Expired(ctx context.Context, limit int) (jobs []ExpiredJob, next time.Time, err error) {
	first, err := r.queries.FirstExpiry(ctx)
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("find the first expiry: %w", err)
	}
	if len(first) == 0 {
		return nil, time.Time{}, nil
	}
	if !first[0].Past { // this is the usual case, so an idle engine needs only one query
		return nil, first[0].ExpiresAt.Time, nil
	}
	rows, err := r.queries.ExpiredJobs(ctx, int32(min(limit, math.MaxInt32)))
	if err != nil {
		return nil, time.Time{}, fmt.Errorf("find expired jobs: %w", err)
	}
	for _, row := range rows {
		lane := dispatch.LanePriority{Lane: dispatch.Lane{Route: row.Route, Key: row.Key}, Priority: row.Priority}
		j := ExpiredJob{
			Job:    uid.Job{Workflow: row.WorkflowID, Node: row.Node},
			Lane:   lane,
			Turn:   row.Turn,
			Batch:  -1,
			Reason: retry.PastWait,
		}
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
