package store

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRefusalsWithPaths is how many refusals of a retry of several nodes get paths. The others keep their numbers.
const maxRefusalsWithPaths = 100

// withPaths returns a refusal that names the nodes of a run by their paths. It returns other errors unchanged.
// Call it where a refusal leaves the store, since it makes a query for each node.
func withPaths(ctx context.Context, q *db.Queries, run uid.Workflow, err error) error {
	if !errors.Is(err, model.ErrRefused) && !errors.Is(err, dag.ErrRefused) {
		return err
	}
	return dag.WithPaths(err, func(node dag.ID) string {
		path, _ := q.NodePath(ctx, db.NodePathParams{WorkflowID: run, Node: int32(node)}) // without it, the number stays
		return path
	})
}
