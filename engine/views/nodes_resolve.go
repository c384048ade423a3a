package views

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Resolve finds the node that a path names. The first name is looked up in the batch around from,
// then in the batch around that, and so on up to the root. The rest of the path leads inwards.
// If from is 0, the path starts at the root. An empty path names the root. If there is no such
// node, the error is model.ErrNotFound.
func (v *Views) Resolve(ctx context.Context, id uid.Workflow, from dag.ID, path string) (node dag.ID, isBatch bool, err error) {
	if path == "" {
		return dag.Root, true, nil
	}
	if err := tables.CheckText("path", path, len(path)); err != nil {
		return 0, false, err
	}
	names := strings.Split(path, "/")
	scopes, err := v.nameScopes(ctx, id, from)
	if err != nil {
		return 0, false, err
	}
	for _, scope := range scopes {
		node, isBatch, found, err := v.findMember(ctx, id, scope, names[0])
		if err != nil {
			return 0, false, err
		}
		if !found {
			continue
		}
		for _, name := range names[1:] {
			node, isBatch, found, err = v.findMember(ctx, id, node, name)
			if err != nil {
				return 0, false, err
			}
			if !found {
				return 0, false, v.pathNotFound(ctx, id, path)
			}
		}
		return node, isBatch, nil
	}
	return 0, false, v.pathNotFound(ctx, id, path)
}

// nameScopes returns the batches and flows around a node, from the innermost to the root. If the node is a flow, it comes first.
func (v *Views) nameScopes(ctx context.Context, id uid.Workflow, from dag.ID) (scopes []dag.ID, err error) {
	if from != dag.Root {
		nodes, err := v.mainDB.Surroundings(ctx, db.SurroundingsParams{ID: id, Node: int32(from)})
		if err != nil {
			return nil, fmt.Errorf("find the batches that contain node %d of workflow %s: %w", from, id, err)
		}
		if len(nodes) == 0 {
			return nil, notFoundJob(uid.Job{Workflow: id, Node: int32(from)})
		}
		for _, n := range nodes {
			if dag.ID(n.Node) != from || n.Flags&tables.FlagFlow != 0 {
				scopes = append(scopes, dag.ID(n.Node))
			}
		}
	}
	return append(scopes, dag.Root), nil
}

// findMember finds a direct member of a batch by its name.
func (v *Views) findMember(ctx context.Context, id uid.Workflow, batch dag.ID, name string) (node dag.ID, isBatch, found bool, err error) {
	batches, err := v.mainDB.FindBatch(ctx, db.FindBatchParams{WorkflowID: id, Parent: int32(batch), Name: name})
	if err != nil {
		return 0, false, false, fmt.Errorf("find %q in workflow %s: %w", name, id, err)
	}
	if len(batches) > 0 {
		return dag.ID(batches[0]), true, true, nil
	}
	jobs, err := v.mainDB.FindJob(ctx, db.FindJobParams{WorkflowID: id, Batch: int32(batch), Name: name})
	if err != nil {
		return 0, false, false, fmt.Errorf("find %q in workflow %s: %w", name, id, err)
	}
	if len(jobs) > 0 {
		return dag.ID(jobs[0]), false, true, nil
	}
	if batch != dag.Root {
		return 0, false, false, nil
	}
	// A flow that was submitted alone has no name, so the paths of its calls begin at the root.
	w, err := v.mainDB.GetWorkflow(ctx, id)
	if err == nil && w.Flags&tables.FlagFlow != 0 {
		return v.findMember(ctx, id, 1, name)
	}
	if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}
	return 0, false, false, err
}

// pathNotFound returns the model.ErrNotFound for a path that names no node. If the workflow has no nodes
// because its submission was refused, the error says why.
func (v *Views) pathNotFound(ctx context.Context, id uid.Workflow, path string) error {
	rows, err := v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return fmt.Errorf("node %q of workflow %s: %w", path, id, err)
	}
	if len(rows) > 0 && rows[0].Flags&tables.FlagRefused != 0 {
		return refusedError{tables.Invalid("node %q of workflow %s: %s", path, id, rows[0].Error)}
	}
	return fmt.Errorf("node %q of workflow %s: %w", path, id, model.ErrNotFound)
}

// refusedError is a model.ErrNotFound whose text says why a submission was refused.
type refusedError struct{ why error }

func (e refusedError) Error() string   { return e.why.Error() }
func (e refusedError) Unwrap() []error { return []error{model.ErrNotFound, e.why} }
