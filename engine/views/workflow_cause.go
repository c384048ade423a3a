package views

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// comparedErrorBytes is how many bytes of a call's error must appear in its flow's error for the call to count as the cause.
const comparedErrorBytes = 200

// showCauses fills in, for each failed workflow, the job whose failure caused that, and its error.
// If onlyFlows is set, it does so only for flows that were submitted alone.
func (v *Views) showCauses(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow, onlyFlows bool) error {
	// The cause is usually among a run's first jobs or its last failures. Only otherwise are all of its jobs read.
	maxRead := v.thresholds.CauseSearchJobs
	err := v.searchCauses(ctx, ids, workflows, maxRead, func(w *heddlev1.Workflow) bool { return !onlyFlows || w.GetFlow() })
	if err != nil {
		return err
	}
	return v.searchCauses(ctx, ids, workflows, math.MaxInt32, func(w *heddlev1.Workflow) bool {
		return (!onlyFlows || w.GetFlow()) && w.GetErrorJob() == "" && w.GetNodes() > maxRead
	})
}

// maxCauseJobsInList bounds the search for the cause of each run in a list, which clients read repeatedly.
const maxCauseJobsInList = 250

// showCausesOfGraphs is showCauses for the workflows in a list that are not flows. It may miss the cause of a large one.
func (v *Views) showCausesOfGraphs(ctx context.Context, rows []db.Workflow, workflows []*heddlev1.Workflow) error {
	ids := make([]uid.Workflow, len(rows))
	for i := range rows {
		ids[i] = rows[i].ID
	}
	return v.searchCauses(ctx, ids, workflows, maxCauseJobsInList, func(w *heddlev1.Workflow) bool { return !w.GetFlow() })
}

// searchCauses is showCauses for the wanted workflows, among maxRead jobs of each.
func (v *Views) searchCauses(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow, maxRead int32, isWanted func(*heddlev1.Workflow) bool) error {
	params := db.FailedNodesParams{MaxRows: v.thresholds.CauseCandidates, MaxRead: maxRead}
	failed := map[uid.Workflow]*heddlev1.Workflow{}
	for i, w := range workflows {
		if w.GetState() != heddlev1.State_STATE_FAILED || !isWanted(w) {
			continue
		}
		failed[ids[i]] = w
		params.Ids = append(params.Ids, ids[i])
		params.Sizes = append(params.Sizes, w.GetNodes())
		params.Ends = append(params.Ends, tables.TimeParam(w.GetFinishedAt().AsTime()))
	}
	if len(failed) == 0 {
		return nil
	}
	// The bounds are whole days. Narrower ones would let the search among the failures of all workflows read past its limit.
	params.First, params.Last = tables.DayBoundsOf(params.Ids)
	rows, err := v.readDB.FailedNodes(ctx, params)
	if err != nil {
		return fmt.Errorf("causes of failures: %w", err)
	}
	byRun := map[uid.Workflow]failedNodes{}
	for i := range rows {
		r := &rows[i]
		if byRun[r.ID] == nil {
			byRun[r.ID] = failedNodes{}
		}
		byRun[r.ID][r.Holder] = append(byRun[r.ID][r.Holder], r)
	}
	for id, nodes := range byRun {
		if cause := nodes.cause(); cause != nil {
			failed[id].Error = shortError(cause.Error)
			failed[id].ErrorJob = uid.Job{Workflow: id, Node: cause.Node}.String()
		}
	}
	return nil
}

// ErrorsOfRuns returns the errors that caused some runs to fail.
func (v *Views) ErrorsOfRuns(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]string, error) {
	ids = slices.Compact(slices.SortedFunc(slices.Values(ids), uid.Compare))
	graphs, err := v.readDB.UnsuccessfulGraphsAmong(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("causes of failures: %w", err)
	}
	runs := make([]*heddlev1.Workflow, len(ids))
	for i := range runs {
		runs[i] = &heddlev1.Workflow{State: heddlev1.State_STATE_FAILED, Nodes: 1} // a standalone job or flow
	}
	for i := range graphs {
		runs[slices.Index(ids, graphs[i].ID)] = workflowFromRow(&graphs[i], db.BatchSumsRow{})
	}
	const onlyFlows = false
	err = v.showCauses(ctx, ids, runs, onlyFlows)
	errorOf := make(map[uid.Workflow]string, len(ids))
	for i, run := range runs {
		errorOf[ids[i]] = run.GetError()
	}
	return errorOf, err
}

// failedNodes are the failed jobs and batches of one run, by the batch or flow that holds them, in the order of their ends.
type failedNodes map[int32][]*db.FailedNodesRow

// cause returns the job whose failure has led to that of the run, or nil if that was not read.
func (n failedNodes) cause() *db.FailedNodesRow {
	jobs := n.jobsIn(0)
	if len(jobs) == 0 {
		return nil
	}
	cause := jobs[0]
	for call := n.callThatCaused(cause); call != nil; call = n.callThatCaused(cause) {
		cause = call
	}
	return cause
}

// jobsIn returns the failed jobs in a batch or a flow, including those of its failed batches.
// It leaves out the jobs of a batch that has tolerated their failures.
func (n failedNodes) jobsIn(container int32) []*db.FailedNodesRow {
	var jobs []*db.FailedNodesRow
	for _, node := range n[container] {
		if node.IsBatch {
			jobs = append(jobs, n.jobsIn(node.Node)...)
		} else {
			jobs = append(jobs, node)
		}
	}
	return jobs
}

// callThatCaused returns the failed call whose error a flow has returned, or nil if the job has failed
// for a reason of its own. Among calls with the same error, it prefers one that the flow has not handled.
func (n failedNodes) callThatCaused(job *db.FailedNodesRow) *db.FailedNodesRow {
	var handled *db.FailedNodesRow
	for _, call := range n.jobsIn(job.Node) {
		if call.Error == "" || !strings.Contains(job.Error, call.Error[:min(len(call.Error), comparedErrorBytes)]) {
			continue
		}
		if call.Flags&tables.FlagUsed == 0 && call.Flags&tables.FlagCleanup == 0 {
			return call
		}
		if handled == nil {
			handled = call
		}
	}
	return handled
}
