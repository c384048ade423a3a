package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// The cause of a failure is looked for among causeCandidates failed nodes, which are among causeRead jobs.
	causeCandidates = 200
	causeRead       = 10_000
	// errorCompared is how many bytes of a call's error have to be in that of its flow.
	errorCompared = 200
)

// showCauses adds the error at its cause to each workflow that has failed. With onlyFlows, it leaves out graphs.
func (v *Views) showCauses(ctx context.Context, ids []uid.Workflow, workflows []*heddlev1.Workflow, onlyFlows bool) error {
	ask := db.FailedNodesParams{MaxRows: causeCandidates, MaxRead: causeRead}
	failed := map[uid.Workflow]*heddlev1.Workflow{}
	for i, w := range workflows {
		if w.GetState() != heddlev1.State_STATE_FAILED || onlyFlows && !w.GetFlow() {
			continue
		}
		failed[ids[i]] = w
		ask.Ids, ask.Sizes = append(ask.Ids, ids[i]), append(ask.Sizes, w.GetNodes())
		ask.Ends = append(ask.Ends, tables.TimeParam(w.GetFinishedAt().AsTime()))
	}
	if len(failed) == 0 {
		return nil
	}
	rows, err := v.rdb.FailedNodes(ctx, ask)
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
			failed[id].Error = strings.ToValidUTF8(cause.Error[:min(len(cause.Error), errorShown)], "")
			failed[id].ErrorJob = uid.Job{Workflow: id, Node: cause.Node}.String()
		}
	}
	return nil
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
	for call := n.passedOn(cause); call != nil; call = n.passedOn(cause) {
		cause = call
	}
	return cause
}

// jobsIn returns the failed jobs in a batch or a flow, with those of its failed batches. A batch that has tolerated
// its failures is not among these.
func (n failedNodes) jobsIn(holder int32) []*db.FailedNodesRow {
	var jobs []*db.FailedNodesRow
	for _, node := range n[holder] {
		if node.IsBatch {
			jobs = append(jobs, n.jobsIn(node.Node)...)
		} else {
			jobs = append(jobs, node)
		}
	}
	return jobs
}

// passedOn returns the call whose error is in that of its flow. It returns nil if the job has failed for a reason of
// its own. Of calls with the same error, it prefers one after which the flow has not gone on.
func (n failedNodes) passedOn(job *db.FailedNodesRow) *db.FailedNodesRow {
	var handled *db.FailedNodesRow
	for _, call := range n.jobsIn(job.Node) {
		if call.Error == "" || !strings.Contains(job.Error, call.Error[:min(len(call.Error), errorCompared)]) {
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
