package views

import (
	"cmp"
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// pageOfTurns returns the runs whose turn has come. Each such page counts as the last, and ends the operation if no turn is left.
func (v *Views) pageOfTurns(ctx context.Context, op *RunningOperation) (*model.OperationPage, error) {
	turns, err := v.mainDB.DueTurns(ctx, db.DueTurnsParams{OperationID: op.ID, MaxRows: v.thresholds.OperationPage})
	if err != nil {
		return nil, err
	}
	var keys []paging.Key
	for _, turn := range turns {
		for _, node := range turn.Nodes {
			keys = append(keys, paging.Key{ID: turn.WorkflowID, Node: node})
		}
	}
	matching, err := v.recheckStoredJobs(ctx, op, keys)
	if err != nil {
		return nil, err
	}
	page := &model.OperationPage{Cursor: model.InTurnCursor, Last: true}
	for _, row := range turns {
		turn := &model.Turn{Run: row.WorkflowID, Schedule: row.Schedule, FireAt: row.FireAt.Time}
		jobs := matching[turn.Run]
		for _, node := range row.Nodes {
			if _, found := slices.BinarySearchFunc(jobs, node, func(job storedJob, node int32) int { return cmp.Compare(job.node, node) }); !found {
				turn.Stale = append(turn.Stale, dag.ID(node))
			}
		}
		slices.SortFunc(jobs, func(a, b storedJob) int {
			return cmp.Or(cmp.Compare(a.endedAt, b.endedAt), cmp.Compare(a.node, b.node))
		})
		for _, job := range jobs {
			turn.Nodes = append(turn.Nodes, dag.ID(job.node))
		}
		page.Jobs = append(page.Jobs, model.OperationJob{ID: uid.Job{Workflow: turn.Run, Node: row.Nodes[0]}, Lone: len(jobs) == 1 && jobs[0].isLone, Turn: turn})
	}
	return page, nil
}

type storedJob struct {
	endedAt int64
	node    int32
	isLone  bool
}

// recheckStoredJobs returns those of some jobs that have not changed while they waited, by run and in the order of keys.
func (v *Views) recheckStoredJobs(ctx context.Context, op *RunningOperation, keys []paging.Key) (matching map[uid.Workflow][]storedJob, err error) {
	if filter := op.Request.GetSelection().GetFilter(); filter != nil {
		op.filter, err = v.newOperationFilter(ctx, filter)
		if err != nil {
			return nil, err
		}
		op.filter.includeStoppingFor(op.Request.GetAction())
	}
	matching = map[uid.Workflow][]storedJob{}
	for chunk := range slices.Chunk(keys, maxKeysPerRead) {
		var rows []jobRow
		if op.filter != nil {
			rows, err = v.readStillMatching(ctx, op, chunk)
		} else {
			rows, err = v.readNamedJobs(ctx, op, chunk)
		}
		if err != nil {
			return nil, err
		}
		for i := range rows {
			r := &rows[i]
			matching[r.WorkflowID] = append(matching[r.WorkflowID], storedJob{endedAt: r.FinishedAt.Time.UnixMicro(), node: r.Node, isLone: r.Batch < 0})
		}
		pace.Progress(ctx)
	}
	return matching, nil
}
