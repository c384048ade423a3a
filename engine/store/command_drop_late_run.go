package store

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// DropLateRun cancels a run of a schedule unless one of its jobs has begun, and gives its time the fate "missed".
// The cancel is forced, because nothing has happened that a job would have to clean up.
func (s *Store) DropLateRun(ctx context.Context, reign model.Reign, id uid.Workflow, leases Leases) (dropped bool, effects model.Effects, err error) {
	if len(leases) > 0 {
		return false, effects, nil
	}
	c := command{
		name: nameCancel, id: id, isImmediate: true,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Cancel, Node: node, Force: true}} },
		precheck: func(tx *pipelinedTx) error {
			q := db.New(tx.conn)
			started, err := q.HasStarted(ctx, id)
			if err != nil {
				return err
			}
			if started {
				return errRunStarted
			}
			return q.MissLateRun(ctx, id)
		},
	}
	effects, _, err = s.runCommand(ctx, reign, &c)
	if errors.Is(err, errRunStarted) || errors.Is(err, model.ErrNotFound) {
		return false, effects, nil
	}
	return err == nil, effects, err
}
