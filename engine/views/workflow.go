package views

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Workflow returns a workflow with its counts and batches. A lone job is shown as a workflow with one
// node. Ended jobs are counted by the counters of the batches, so the cost depends on the number of open
// and failed jobs. Only after a repair may it read other finished ones, to find out-of-date and incomplete work.
// If there is no such run, the error is model.ErrNotFound.
func (v *Views) Workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	w, err := v.readWorkflow(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := v.showWorkflowTroubles(ctx, []uid.Workflow{id}, []*heddlev1.Workflow{w}); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	ids := []uid.Workflow{id}
	one := []*heddlev1.Workflow{w}
	const onlyFlows = false
	err = errors.Join(
		v.showChains(ctx, ids, one), v.showCauses(ctx, ids, one, onlyFlows), v.showSchedules(ctx, ids, one),
		v.showOutOfDate(ctx, id, w), v.showMembersToUpdate(ctx, id, w),
	)
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, v.showWhoCancelled(ctx, id, w)
}

// showSchedules sets Schedule and FireTime of the workflows that schedules have started.
func (v *Views) showSchedules(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow) error {
	fires, err := v.readDB.FiresOfRuns(ctx, ids)
	for _, fire := range fires {
		w := workflows[slices.Index(ids, fire.ID)]
		w.Schedule, w.FireTime = fire.Name, timestamppb.New(fire.FireAt.Time)
	}
	return err
}

func (v *Views) readWorkflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error) {
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.readDB.GetWorkflow(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return v.loneWorkflow(ctx, id, now)
	}
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	sums, own, err := v.readBatchSums(ctx, []uid.Workflow{id})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	w := workflowFromRow(&row, sumOf(sums, id))
	batches, err := v.readDB.ListBatches(ctx, db.ListBatchesParams{WorkflowID: id, MaxRows: v.thresholds.BatchesOfWorkflow})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	paths, err := v.readBatchPaths(ctx, batches)
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	members := map[int32]*heddlev1.Counts{0: w.Members}
	for i := range batches {
		b := batchFromRow(&batches[i])
		b.Path = paths[i]
		members[b.Node] = b.Members
		w.Batches = append(w.Batches, b)
	}
	keys := uniqueKeyFields{}
	keys.add(id, row.Flags, &w.Unique)
	if err := errors.Join(v.countOpenNodes(ctx, id, now, own[id], w.Jobs, members), keys.fill(ctx, v.readDB), v.showIncomplete(ctx, &row, w)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	ids, one := []uid.Workflow{id}, []*heddlev1.Workflow{w}
	if err := errors.Join(v.countItems(ctx, batches, w.Batches, now), v.showExecutions(ctx, ids, own, one), v.showFailures(ctx, ids, own, one)); err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	return w, nil
}

// countOpenNodes adds the open nodes of a workflow to its counts. jobs gets all open jobs outside flows.
// members gets the direct members of the batches that it has.
func (v *Views) countOpenNodes(ctx context.Context, id uid.Workflow, now time.Time, own ownBatches, jobs *heddlev1.Counts, members map[int32]*heddlev1.Counts) error {
	lastBatch := slices.Max(slices.Collect(maps.Keys(members)))
	if own != nil { // only its batch shows whether a job is inside a flow
		lastBatch = math.MaxInt32
	}
	open, err := v.readDB.OpenJobCounts(ctx, db.OpenJobCountsParams{
		WorkflowID: id,
		Now:        tables.TimeParam(now),
		LastBatch:  lastBatch,
		Leased:     v.leasedNodes(id),
	})
	if err != nil {
		return err
	}
	for _, c := range open {
		if own.has(c.InBatch) {
			tables.AddToCounts(jobs, heddlev1.State(c.State), c.Jobs)
		}
		if m := members[c.InBatch]; m != nil {
			tables.AddToCounts(m, heddlev1.State(c.State), c.Jobs)
		}
	}
	batches, err := v.readDB.OpenBatchCounts(ctx, db.OpenBatchCountsParams{WorkflowID: id, LastBatch: lastBatch})
	if err != nil {
		return err
	}
	for _, c := range batches {
		if m := members[c.InBatch]; m != nil {
			tables.AddToCounts(m, heddlev1.State(c.State), c.Batches)
		}
	}
	return nil
}

// sumOf returns the sums of one workflow's batches, which are zero if it has none.
func sumOf(sums []db.BatchSumsRow, id uid.Workflow) db.BatchSumsRow {
	for _, sum := range sums {
		if sum.WorkflowID == id {
			return sum
		}
	}
	return db.BatchSumsRow{}
}

// workflowFromRow converts a row to a workflow of the API. Every node is a member of exactly one batch,
// so the number of jobs is that of all members minus that of the batches.
func workflowFromRow(r *db.Workflow, sum db.BatchSumsRow) *heddlev1.Workflow {
	return &heddlev1.Workflow{
		Id:         r.ID.String(),
		Name:       textOrEmpty(r.Name),
		State:      tables.BatchState(r.State, r.Outcome),
		Paused:     r.Flags&tables.FlagPaused != 0,
		Stopping:   r.State != tables.StateEnded && r.Flags&tables.FlagCancelled != 0,
		Open:       r.Flags&tables.FlagOpen != 0,
		Incoming:   decodeDetails(r.Details).Incoming,
		CreatedAt:  tables.ProtoTimeOfColumn(r.CreatedAt),
		FinishedAt: tables.ProtoTimeOfColumn(r.FinishedAt),
		Nodes:      r.NextNode - 1,
		Flow:       r.Flags&tables.FlagFlow != 0,
		Tags:       tagsIn(r.Headers),
		Tenant:     tables.TenantOf(r.Headers),
		Members:    outcomeCounts(r.Total, r.Succeeded, r.Failed, r.Cancelled, r.Skipped),
		Jobs: &heddlev1.Counts{
			Total:     int64(r.Total) + sum.Total - sum.Batches,
			Succeeded: int64(r.Succeeded) + sum.Succeeded - sum.BatchesSucceeded,
			Failed:    int64(r.Failed) + sum.Failed - sum.BatchesFailed,
			Cancelled: int64(r.Cancelled) + sum.Cancelled - sum.BatchesCancelled,
			Skipped:   int64(r.Skipped) + sum.Skipped - sum.BatchesSkipped,
		},
	}
}

// loneWorkflow shows a lone job as a workflow with one node.
func (v *Views) loneWorkflow(ctx context.Context, id uid.Workflow, now time.Time) (*heddlev1.Workflow, error) {
	rows, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return nil, fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) == 0 {
		return nil, v.notFoundRun(ctx, id)
	}
	state := jobState(&rows[0], now)
	if _, _, leased := v.leases().LeaseOf(uid.Job{Workflow: id, Node: 1}); leased && canBeLeased(state) {
		state = heddlev1.State_STATE_RUNNING
	}
	w := &heddlev1.Workflow{
		Id:         id.String(),
		Name:       rows[0].Name,
		State:      heddlev1.State_STATE_RUNNING,
		CreatedAt:  tables.ProtoTime(uid.Time(id)),
		FinishedAt: tables.ProtoTimeOfColumn(rows[0].FinishedAt),
		Tags:       tagsIn(rows[0].Opts),
		Stopping:   rows[0].State != tables.StateEnded && rows[0].Flags&tables.FlagCancelled != 0,
		Nodes:      1,
		Jobs:       &heddlev1.Counts{Total: 1},
		Members:    &heddlev1.Counts{Total: 1},
	}
	w.Flow = rows[0].Flags&tables.FlagFlow != 0
	if w.Flow {
		route, err := v.writer.Route(ctx, rows[0].Route)
		if err != nil {
			return nil, err
		}
		w.Name = strings.TrimPrefix(route.Kind, flow.Prefix) // the name that the workflow gets with the flow's first child
	}
	tables.AddToCounts(w.Jobs, state, 1)
	tables.AddToCounts(w.Members, state, 1)
	if rows[0].State == tables.StateEnded {
		w.State = state
	}
	keys := uniqueKeyFields{}
	keys.add(id, rows[0].Flags, &w.Unique)
	return w, errors.Join(keys.fill(ctx, v.readDB), v.showExecutions(ctx, []uid.Workflow{id}, nil, []*heddlev1.Workflow{w}))
}
