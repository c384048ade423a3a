package views

import (
	"context"
	"errors"
	"fmt"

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
	search := newPathSearch(uid.Job{Workflow: id, Node: int32(from)}, path)
	if err := v.runSearches(ctx, []*pathSearch{search}); err != nil {
		return 0, false, fmt.Errorf("find %q in workflow %s: %w", path, id, err)
	}
	if search.stage == searchStarting {
		return 0, false, notFoundJob(search.at)
	}
	if search.stage == searchFailed && search.isOutward {
		if err := v.searchInLoneFlow(ctx, search); err != nil {
			return 0, false, fmt.Errorf("find %q in workflow %s: %w", path, id, err)
		}
	}
	if search.stage != searchSucceeded {
		return 0, false, v.pathNotFound(ctx, id, path)
	}
	return dag.ID(search.at.Node), search.isBatch, nil
}

// searchInLoneFlow continues a search that has not found its first name in the root. A flow that was submitted
// alone has no name, so the paths of its calls begin at the root.
func (v *Views) searchInLoneFlow(ctx context.Context, search *pathSearch) error {
	w, err := v.mainDB.GetWorkflow(ctx, search.at.Workflow)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil || w.Flags&tables.FlagFlow == 0 {
		return err
	}
	search.at.Node, search.stage, search.isOutward = 1, searchLooking, false
	return v.runSearches(ctx, []*pathSearch{search})
}

// BatchOf returns the batch or flow that directly contains a job.
func (v *Views) BatchOf(ctx context.Context, job uid.Job) (dag.ID, error) {
	holders, err := v.findHolders(ctx, []uid.Job{job})
	if err != nil {
		return 0, fmt.Errorf("find the batch of job %s: %w", job, err)
	}
	if len(holders) == 0 {
		return 0, notFoundJob(job)
	}
	return dag.ID(holders[0].Holder), nil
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
