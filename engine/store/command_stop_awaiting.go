package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// StopAwaiting lets the repairs proceed that are waiting for a job of a failure branch. If the job's handler is
// waiting for other nodes of its run, awaited has them; see dag.StopAwaiting.
func (s *Store) StopAwaiting(ctx context.Context, reign model.Reign, job uid.Job, awaited []dag.ID, leases Leases) (model.Effects, error) {
	c := command{
		name: "stop waiting for", id: job.Workflow, isImmediate: true, node: dag.ID(job.Node), leases: leases, skipAudit: true,
		events: func(node dag.ID) []dag.Event {
			return []dag.Event{{Kind: dag.StopAwaiting, Node: node, Members: awaited}}
		},
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// IsBlocker reports whether a node of a job's run is waiting for that job after a failure, a cancel or a repair.
func (s *Store) IsBlocker(ctx context.Context, job uid.Job) (bool, error) {
	return s.urgentQueries.IsBlocker(ctx, db.IsBlockerParams{ID: job.Workflow, Node: job.Node})
}

// AwaitedJob is the row of a job that delays a retried node, or the skip of a batch around it.
type AwaitedJob struct {
	Attempt int16
	Turn    int32
}

// AwaitedJobs returns all such jobs.
func (s *Store) AwaitedJobs(ctx context.Context) (map[uid.Job]AwaitedJob, error) {
	rows, err := s.urgentQueries.AwaitedJobs(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the jobs that repairs wait for: %w", err)
	}
	jobs := make(map[uid.Job]AwaitedJob, len(rows))
	for _, row := range rows {
		jobs[uid.Job{Workflow: row.WorkflowID, Node: row.Node}] = AwaitedJob{Attempt: row.Attempt, Turn: row.Turn}
	}
	return jobs, nil
}
