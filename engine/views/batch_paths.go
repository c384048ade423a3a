package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// batchPathFields fills in the batch_path of many nodes with one query. It maps each batch or flow to the fields of its members.
type batchPathFields map[uid.Job][]*string

// add registers the field of a member of a batch or flow. A member of the root batch has no batch path.
func (f batchPathFields) add(run uid.Workflow, batch int32, to *string) {
	if batch > 0 {
		container := uid.Job{Workflow: run, Node: batch}
		f[container] = append(f[container], to)
	}
}

// fill reads the names of the batches and flows, and writes their paths into the registered fields.
func (f batchPathFields) fill(ctx context.Context, q *db.Queries) error {
	if len(f) == 0 {
		return nil
	}
	var params db.BatchesAroundParams
	for container := range f {
		params.Ids = append(params.Ids, container.Workflow)
		params.Nodes = append(params.Nodes, container.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.BatchesAround(ctx, params)
	if err != nil {
		return fmt.Errorf("read the paths of %d batches: %w", len(f), err)
	}
	around := make(map[uid.Job]db.BatchesAroundRow, len(rows))
	for _, r := range rows {
		around[uid.Job{Workflow: r.WorkflowID, Node: r.Node}] = r
	}
	for container, fields := range f {
		var names []string
		for at := container; at.Node != 0; at.Node = around[at].Parent {
			if r := around[at]; r.Name != "" && !r.Single {
				names = append(names, r.Name)
			}
		}
		slices.Reverse(names)
		path := strings.Join(names, "/")
		for _, to := range fields {
			*to = path
		}
	}
	return nil
}

// showOrigins sets BatchPath of jobs, and corrects CreatedAt of those that were added to their run later.
func (v *Views) showOrigins(ctx context.Context, jobs ...*heddlev1.Job) error {
	paths := batchPathFields{}
	var params db.AdditionTimesParams
	byID := map[uid.Job]*heddlev1.Job{}
	for _, job := range jobs {
		id, ok := target.ParseID(job.GetId())
		if !ok {
			continue
		}
		paths.add(id.Workflow, job.GetBatch(), &job.BatchPath)
		if id.Node > 1 {
			params.Ids, params.Nodes, byID[id] = append(params.Ids, id.Workflow), append(params.Nodes, id.Node), job
		}
	}
	if err := paths.fill(ctx, v.readDB); err != nil || len(byID) == 0 {
		return err
	}
	additions, err := v.readDB.AdditionTimes(ctx, params)
	for _, a := range additions {
		byID[uid.Job{Workflow: a.ID, Node: a.Node}].CreatedAt = tables.ProtoTimeOfColumn(a.AddedAt)
	}
	return err
}
