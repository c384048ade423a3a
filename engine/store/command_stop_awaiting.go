package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// StopAwaiting lets the repairs proceed that are waiting for a running job of a failure branch. If the job's handler is
// waiting for other nodes of its run, awaited has them; see dag.StopAwaiting.
func (s *Store) StopAwaiting(ctx context.Context, reign model.Reign, job uid.Job, awaited []dag.ID, leases Leases) (model.Effects, error) {
	c := command{
		name: "stop waiting for", id: job.Workflow, node: dag.ID(job.Node), leases: leases, skipAudit: true,
		events: func(node dag.ID) []dag.Event {
			return []dag.Event{{Kind: dag.StopAwaiting, Node: node, Members: awaited}}
		},
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// AwaitedAmong returns those of some jobs that delay a retried node, or the skip of a batch around them.
func (s *Store) AwaitedAmong(ctx context.Context, jobs []uid.Job) (awaited []uid.Job, err error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	var list nodeList
	for _, job := range jobs {
		list.add(job.Workflow, dag.ID(job.Node))
	}
	rows, err := s.urgentQueries.AwaitedAmong(ctx, db.AwaitedAmongParams{Ids: list.ids, Nodes: list.nodes})
	if err != nil {
		return nil, fmt.Errorf("find the jobs that repairs wait for: %w", err)
	}
	for _, row := range rows {
		awaited = append(awaited, uid.Job{Workflow: row.WorkflowID, Node: row.Node})
	}
	return awaited, nil
}
