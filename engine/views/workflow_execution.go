package views

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// showExecutions sets Current and LastRepair of workflows whose jobs have been counted.
func (v *Views) showExecutions(ctx context.Context, ids []uid.Workflow, own map[uid.Workflow]ownBatches, workflows []*heddlev1.Workflow) error {
	if len(ids) == 0 {
		return nil
	}
	params := db.RepairsOfRunsParams{Ids: ids, TopNodes: make([]int32, len(ids))}
	params.First, params.Last = tables.BoundsOf(ids)
	for i, w := range workflows {
		w.Current = &heddlev1.Execution{Jobs: proto.CloneOf(w.GetJobs())}
		setTimesOfRun(w, nil)
		if w.GetFlow() || w.GetNodes() == 1 {
			params.TopNodes[i] = 1
		}
	}
	repairs, err := v.readDB.RepairsOfRuns(ctx, params)
	if err != nil || len(repairs) == 0 {
		return err
	}
	var repaired []uid.Workflow
	jobsOf := map[uid.Workflow]*heddlev1.Counts{}
	for i := range repairs {
		id := repairs[i].ID
		w := workflows[slices.Index(ids, id)]
		showRepair(w, &repairs[i])
		repaired, jobsOf[id] = append(repaired, id), w.GetCurrent().GetJobs()
	}
	batches, err := v.readDB.BatchesWithReplacements(ctx, repaired)
	batches = slices.DeleteFunc(batches, func(b db.BatchesWithReplacementsRow) bool { return !own[b.ID].has(b.Node) })
	for _, b := range batches {
		if b.Flags&tables.FlagBatchReplaced != 0 { // it is no job, but is subtracted below as a member of its parent
			jobsOf[b.ID].Total++
			tables.AddToCounts(jobsOf[b.ID], tables.OutcomeState(b.Outcome), 1)
		}
	}
	for _, b := range batches {
		subtractReplaced(jobsOf[b.ID], new(decodeDetails(b.Details)))
	}
	return err
}

// showRepair sets the last repair of a run, and takes the idle periods out of its duration.
func showRepair(w *heddlev1.Workflow, r *db.RepairsOfRunsRow) {
	w.LastRepair = &heddlev1.Event{At: tables.ProtoTimeOfColumn(r.At), What: r.Action, Node: r.Node, Author: r.Author}
	var idle []period
	for i := range r.IdleStarts {
		idle = append(idle, period{r.IdleStarts[i].Time, r.IdleEnds[i].Time})
	}
	if r.RestartedAt.Valid {
		idle = append(idle, period{w.GetCreatedAt().AsTime(), r.RestartedAt.Time})
	}
	setTimesOfRun(w, unionOf(idle))
}

func setTimesOfRun(w *heddlev1.Workflow, idle periods) {
	whole := period{w.GetCreatedAt().AsTime(), model.Never}
	if w.GetFinishedAt() != nil {
		whole.to = w.GetFinishedAt().AsTime()
	}
	if len(idle) > 0 && !idle[0].from.After(whole.from) { // a rerun has kept nothing
		whole.from, idle = idle[0].to, idle[1:]
	}
	setTimes(w.GetCurrent(), whole, idle, w.GetFinishedAt() != nil)
	for _, p := range idle {
		w.Current.IdlePeriods = append(w.Current.IdlePeriods, &heddlev1.Period{From: tables.ProtoTime(p.from), To: tables.ProtoTime(p.to)})
	}
}

// idlePeriodsOf returns all the time since the creation of a run that is not part of its current execution.
func idlePeriodsOf(w *heddlev1.Workflow) periods {
	idle := periods{{w.GetCreatedAt().AsTime(), w.GetCurrent().GetStartedAt().AsTime()}}
	for _, p := range w.GetCurrent().GetIdlePeriods() {
		idle = append(idle, period{p.GetFrom().AsTime(), p.GetTo().AsTime()})
	}
	return idle
}
