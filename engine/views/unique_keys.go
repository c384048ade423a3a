package views

import (
	"context"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// uniqueKeyFields fills in the unique keys of many runs with one query. It maps each run to the fields that are to get its key.
type uniqueKeyFields map[uid.Workflow][]*string

// add registers a field that is to get the key of a run, if the run's flags say that it has one.
func (k uniqueKeyFields) add(id uid.Workflow, flags int32, to *string) {
	if flags&tables.FlagUnique != 0 {
		k[id] = append(k[id], to)
	}
}

// fill reads the keys, and writes them into the registered fields.
func (k uniqueKeyFields) fill(ctx context.Context, q *db.Queries) error {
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

// runsWithUniqueKey returns the first node of each run that has had a unique key, newest first. Only a job that
// was submitted alone has FlagUnique, which it keeps when it becomes part of a workflow.
func runsWithUniqueKey(ctx context.Context, q *db.Queries, unique string) ([]paging.Key, error) {
	runs, err := q.RunsOfKey(ctx, db.RunsOfKeyParams{Key: unique, MaxRows: maxReadyKeys})
	keys := make([]paging.Key, len(runs))
	for i, id := range runs {
		keys[i] = paging.Key{ID: id, Node: 1}
	}
	return keys, err
}
