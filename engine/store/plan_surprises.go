package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file finds where a repair does something else than its name suggests: a retry that repeats nothing or takes back a
// cancel, a repair that sets a last result back, a dismissal whose missing result somebody reads, and a cancel or give-up after which work still starts.

// maxFollowersRead bounds the continuations of each node, and the waiting runs, that are read for a note.
const maxFollowersRead = 20

// maxFollowerLevels bounds how far a note follows the continuations of continuations.
const maxFollowerLevels = 5

// addRetryFindings adds to findings what the retries among the decisions of the graphs do.
func addRetryFindings(ctx context.Context, tx *pipelinedTx, writer *decisionWriter, findings *model.RetryFindings, graphs ...*graph) error {
	marks, err := readMarks(ctx, tx, writer.flows.marks.revived)
	if err != nil {
		return err
	}
	forgets := writer.flowsThatForgetCalls()
	onlyUndoes := func(job uid.Job) bool { return !forgets[job] && hasBegunToUndo(marks[job]) }
	if err := addEmailsInDoubt(ctx, tx, writer, findings, graphs); err != nil {
		return err
	}
	var failedFlows nodeList // those for which the rules reset no call
	for _, g := range graphs {
		if err := addOrderFindings(ctx, tx, findings, g); err != nil {
			return err
		}
		findings.CancelsTakenBack += g.countJobsResetLater().cancelled
		findings.IsPaused = findings.IsPaused || g.resetsWhilePaused()
		findings.LeavesItems = findings.LeavesItems || g.decision.LeavesItems
		findings.KeepsAnswer = findings.KeepsAnswer || len(g.decision.Repairs) > 0
		hasResetCall := map[dag.ID]bool{}
		for i := range g.decision.Changes {
			if change := &g.decision.Changes[i]; change.Reset && change.Node.Call {
				hasResetCall[change.Node.Batch] = true
			}
		}
		for i := range g.decision.Changes {
			change := &g.decision.Changes[i]
			row := g.rows[change.Node.ID]
			was := &row.before
			job := uid.Job{Workflow: g.id, Node: int32(was.ID)}
			isRow := g.retriesFailedJob(change) && decodeJobOptions(row.opts).GetHeaders()[leftout.RowHeader] != ""
			findings.HasStoredRows = findings.HasStoredRows || isRow
			if was.FailedFast && !change.Node.FailedFast && !change.RetriesLater && !g.isRerun() {
				findings.ResumedMembers += int64(was.NumStopped)
			}
			if was.FailedFast && change.Node.FailedFast && change.Node.NumFailed < was.NumFailed {
				findings.StoppedMembers += int64(change.Node.NumStopped)
			}
			if was.Stopped && was.State == dag.Ended && !change.Node.Stopped && !change.Reset && !g.isRerun() { // it is omitted
				findings.ResumedMembers = max(findings.ResumedMembers-1, 0)
				findings.NotResumed++
			}
			switch {
			case !change.Reset || change.Node.State == dag.Ended || change.Node.LeftOut || was.IsBatch || was.Wait || was.Stopped || onlyUndoes(job):
			case was.Outcome == dag.Cancelled:
				// A flow cancels its open calls when it fails, and the rows of lists have a note of their own.
				if !g.isInCall(was.ID) && !isRow {
					findings.CancelsTakenBack++
				}
			case was.Flow && was.Begun && !forgets[job] && !hasResetCall[was.ID] && row.flags&tables.FlagOverdue == 0:
				failedFlows.add(g.id, was.ID)
			}
		}
	}
	if err := addOvertakenRuns(ctx, tx, findings, graphs, (*graph).runsAgain); err != nil {
		return err
	}
	if err := addOutdatedContinuations(ctx, tx, findings, graphs); err != nil {
		return err
	}
	if err := addFailedContinuations(ctx, tx, &findings.Continuations, graphs); err != nil {
		return err
	}
	return addFlowsWithoutRepeats(ctx, tx, failedFlows, findings)
}

// runsAgain reports whether the decision lets the run, or a part of it that had ended, go on.
func (g *graph) runsAgain() bool {
	return g.revivesRun() || slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool { return c.Reset && c.Node.State != dag.Ended })
}

// addOvertakenRuns counts those of the graphs that may get a new result, although a later run has the last result of their schedule.
func addOvertakenRuns(ctx context.Context, tx *pipelinedTx, findings *model.RetryFindings, graphs []*graph, mayGetResult func(*graph) bool) error {
	var ids []uid.Workflow
	for _, g := range graphs {
		if mayGetResult(g) {
			ids = append(ids, g.id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	overtaken, err := tx.queries().CountOvertakenRuns(ctx, ids)
	findings.OvertakenRuns += overtaken
	return err
}

// readOvertakenByResult finds out whether the result of a dismissal may replace that of a later run. addRetryFindings counts
// the runs that go on.
func (d *planDescriber) readOvertakenByResult(ctx context.Context) error {
	return addOvertakenRuns(ctx, d.tx, &d.tx.plan.Retry, d.graphs, func(g *graph) bool { return d.givesResult && !g.runsAgain() })
}

// flowsThatForgetCalls returns the flows that the decisions let begin again, from the start or from a call.
func (w *decisionWriter) flowsThatForgetCalls() map[uid.Job]bool {
	forgets := map[uid.Job]bool{}
	for i, id := range w.flows.forgottenCalls.Ids {
		forgets[uid.Job{Workflow: id, Node: w.flows.forgottenCalls.Nodes[i]}] = true
	}
	return forgets
}

// isInCall reports whether a node is a call of a flow, or lies inside one.
func (g *graph) isInCall(id dag.ID) bool {
	for ; id > dag.Root; id = g.rows[id].before.Batch {
		if g.rows[id].before.Call {
			return true
		}
	}
	return false
}

// addFlowsWithoutRepeats counts those of the flows that have no failed step or message to repeat either.
func addFlowsWithoutRepeats(ctx context.Context, tx *pipelinedTx, flows nodeList, findings *model.RetryFindings) error {
	if len(flows.ids) == 0 {
		return nil
	}
	params := db.UnsuccessfulCallsParams{Ids: flows.ids, Nodes: flows.nodes}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := tx.queries().UnsuccessfulCalls(ctx, params)
	if err != nil {
		return err
	}
	repeats := make([]bool, len(flows.ids))
	lastHandled := make([]string, len(flows.ids))
	for _, row := range rows {
		call, _ := tables.DecodeCall(row.Body, nil) // a damaged call counts as one that has succeeded
		switch i := row.Ord - 1; {
		case !row.HasNode && call.GetOutcome() != heddlev1.Outcome_OUTCOME_FAILED:
		case !row.HasNode && !call.GetUsed():
			repeats[i] = true
		case lastHandled[i] == "":
			lastHandled[i] = call.GetName()
		}
	}
	for i := range repeats {
		if !repeats[i] {
			findings.FlowsWithoutRepeats++
			findings.HandledCall = cmp.Or(findings.HandledCall, lastHandled[i])
		}
	}
	return nil
}

// readReadersOfZero finds who can read the jobs that would be dismissed without a result.
func (d *planDescriber) readReadersOfZero(ctx context.Context) error {
	if d.givesResult {
		return nil
	}
	readers := &d.tx.plan.ReadersOfZero
	var parents nodeList
	for _, g := range d.graphs {
		for _, event := range g.events {
			if event.Kind != dag.Dismiss || event.Outcome == dag.Skipped {
				continue
			}
			parents.add(g.id, event.Node)
			if batch := g.rows[event.Node].before.Batch; g.isInCall(event.Node) {
				readers.Add("the flow that called it")
			} else if batch > dag.Root { // what follows a batch can read the results of its members
				parents.add(g.id, batch)
			}
		}
	}
	if len(parents.ids) == 0 {
		return nil
	}
	continuations, err := d.readContinuations(ctx, parents, dag.Succeeded)
	if err != nil {
		return err
	}
	for _, c := range continuations {
		readers.Add(nameOfContinuation(c))
	}
	waiters, err := d.tx.queries().RunsWaitingFor(ctx, db.RunsWaitingForParams{Ids: parents.ids, MaxRows: maxFollowersRead})
	if len(waiters) > 0 { // they are not named, since they may be out of the caller's reach
		readers.Add("other runs that wait for it")
	}
	return err
}

// readStillStarting finds the continuations that would follow the ends which a give-up, or a cancel of a part of
// their run, causes. What follows those is named too, since the first may be only a sleep.
func (d *planDescriber) readStillStarting(ctx context.Context) error {
	parents := map[dag.Outcome]nodeList{}
	stopped := map[uid.Job]bool{}
	stop := func(g *graph, node dag.ID, outcome dag.Outcome) {
		stopped[uid.Job{Workflow: g.id, Node: int32(node)}] = true
		list := parents[outcome]
		list.add(g.id, node)
		parents[outcome] = list
	}
	for _, g := range d.graphs {
		if !g.stopsPart() {
			continue
		}
		for i := range g.decision.Changes {
			node := &g.decision.Changes[i].Node
			outcome := node.Outcome
			if outcome == dag.None && (node.Cancelled || node.Stopping) {
				outcome = dag.Cancelled
			}
			if outcome != dag.None {
				stop(g, node.ID, outcome)
			}
		}
		for _, batch := range g.batchesFailedByGiveUp() {
			stop(g, batch, dag.Failed)
		}
	}
	for level := 0; level < maxFollowerLevels && len(parents) > 0; level++ {
		var starting nodeList
		for _, outcome := range slices.Sorted(maps.Keys(parents)) {
			continuations, err := d.readContinuations(ctx, parents[outcome], outcome)
			if err != nil {
				return err
			}
			for _, c := range continuations {
				job := uid.Job{Workflow: c.WorkflowID, Node: c.Node}
				if c.IsBlocked && !stopped[job] && len(starting.ids) < maxFollowersRead {
					d.tx.plan.StillStarting.Add(nameOfContinuation(c))
					starting.add(c.WorkflowID, dag.ID(c.Node))
				}
			}
		}
		clear(parents)
		if len(starting.ids) > 0 {
			parents[dag.Succeeded] = starting
		}
	}
	return nil
}

// stopsPart reports whether the events are a give-up, or the cancel of a part of the run.
func (g *graph) stopsPart() bool {
	return len(g.events) > 0 && g.events[0].Node != dag.Root && (g.events[0].Kind == dag.Cancel || g.events[0].Kind == dag.GiveUp)
}

// batchesFailedByGiveUp returns the batches that fail with the node that is given up. The decision lacks them if they
// first have to skip a large member.
func (g *graph) batchesFailedByGiveUp() (batches []dag.ID) {
	node := g.rows[g.events[0].Node].before
	if g.events[0].Kind != dag.GiveUp || node.Outcome != dag.Failed {
		return nil
	}
	for node.Batch > dag.Root {
		around, isLoaded := g.rows[node.Batch]
		mayBeTolerated := !node.Producer
		node = around.before
		if !isLoaded || node.Flow || mayBeTolerated && node.Tolerance != (dag.Tolerance{}) {
			break
		}
		batches = append(batches, node.ID)
	}
	return batches
}

func (d *planDescriber) readContinuations(ctx context.Context, parents nodeList, on dag.Outcome) ([]db.ContinuationsOfRow, error) {
	params := db.ContinuationsOfParams{Ids: parents.ids, Nodes: parents.nodes, Outcomes: int16(on), MaxRows: maxFollowersRead}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	return d.tx.queries().ContinuationsOf(ctx, params)
}

func nameOfContinuation(c db.ContinuationsOfRow) string {
	if c.Name == "" {
		return fmt.Sprint("node ", c.Node)
	}
	return strconv.Quote(c.Name)
}
