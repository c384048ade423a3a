package views

import (
	"context"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// keyed collects workflows and lone jobs that were submitted with a unique key.
type keyed map[uid.Workflow][]*string

// add notes where the key is to be shown, if the flags say that there is one.
func (k keyed) add(id uid.Workflow, flags int32, to *string) {
	if flags&tables.FlagUnique != 0 {
		k[id] = append(k[id], to)
	}
}

// show reads the keys.
func (k keyed) show(ctx context.Context, q *db.Queries) error {
	if len(k) == 0 {
		return nil
	}
	ids := make([]uid.Workflow, 0, len(k))
	for id := range k {
		ids = append(ids, id)
	}
	rows, err := q.KeysOfRuns(ctx, ids)
	for _, r := range rows {
		for _, to := range k[r.WorkflowID] {
			*to = r.Key
		}
	}
	return err
}

// withKey lists the first nodes of the runs that had a unique key, newest first. Only a job that was submitted alone
// has FlagUnique, which it keeps when it becomes part of a workflow.
func withKey(ctx context.Context, q *db.Queries, unique string) ([]paging.Key, error) {
	runs, err := q.RunsOfKey(ctx, db.RunsOfKeyParams{Key: unique, MaxRows: readyFew})
	keys := make([]paging.Key, len(runs))
	for i, id := range runs {
		keys[i] = paging.Key{ID: id, Node: 1}
	}
	return keys, err
}
