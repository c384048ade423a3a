package views

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/internal/targets"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxWaiters bounds the list of the waits for one run.
	maxWaiters = 100
	// maxTargetsExplained bounds the waits for other runs that the explanation of their continuation names.
	maxTargetsExplained = 5
)

// Waiters returns open waits for a run and its nodes, and whether there are more.
func (v *Views) Waiters(ctx context.Context, id uid.Workflow) (waiters []*heddlev1.Waiter, more bool, err error) {
	rows, err := v.readDB.WaitersOf(ctx, db.WaitersOfParams{ID: id, MaxRows: maxWaiters + 1})
	if err != nil {
		return nil, false, fmt.Errorf("waits for workflow %s: %w", id, err)
	}
	for _, r := range rows[:min(len(rows), maxWaiters)] {
		if flow.Prefix+r.Workflow == builtin.KeeperKind { // it only watches whether the run still holds its lock
			continue
		}
		waiters = append(waiters, &heddlev1.Waiter{
			WorkflowId: r.WorkflowID.String(),
			Workflow:   r.Workflow,
			Node:       r.Node,
			Name:       r.Name,
			Blocked:    r.State == tables.StateBlocked,
			Target:     &heddlev1.Target{Id: targets.FormatID(id, r.TargetNode), Unique: r.UniqueKey, Path: r.Path},
		})
	}
	keys := keyFields{}
	for _, w := range waiters {
		keys[&w.Unique] = w.GetWorkflowId()
	}
	return waiters, len(rows) > maxWaiters, keys.fill(ctx, v)
}

// targetFields fills in the targets of the waits of one workflow. It maps each node to the field that is to get its target.
type targetFields map[int32]**heddlev1.Target

// add registers a field, if the node is a wait for another run.
func (f targetFields) add(node int32, kind string, to **heddlev1.Target) {
	if kind == model.KindEnded {
		f[node] = to
	}
}

func (f targetFields) fill(ctx context.Context, v *Views, id uid.Workflow) error {
	var jobs []uid.Job
	for node := range f {
		jobs = append(jobs, uid.Job{Workflow: id, Node: node})
	}
	waits, err := targets.Read(ctx, v.readDB, jobs)
	if err != nil {
		return err
	}
	shown, err := v.showTargets(ctx, waits)
	for i := range waits {
		*f[waits[i].Node] = shown[i]
	}
	return err
}

// showTargets returns the targets of waits for people, each with the unique key of its run.
func (v *Views) showTargets(ctx context.Context, waits []targets.Wait) ([]*heddlev1.Target, error) {
	shown := make([]*heddlev1.Target, len(waits))
	keys := keyFields{}
	for i := range waits {
		shown[i] = waits[i].Describe()
		if waits[i].MayShowTarget() {
			keys[&shown[i].Unique] = shown[i].GetId()
		}
	}
	return shown, keys.fill(ctx, v)
}

func (v *Views) showTargetsOnCards(ctx context.Context, id uid.Workflow, cards []*heddlev1.Card) error {
	fields := targetFields{}
	for _, card := range cards {
		if card.GetSize() == 1 {
			fields.add(card.GetNode(), card.GetKind(), &card.Target)
		}
	}
	return fields.fill(ctx, v, id)
}

// hasResultOfJob reports whether a workflow stands for its node 1. That is so if the job was submitted alone, or with SubmitAfter.
func (v *Views) hasResultOfJob(ctx context.Context, w *db.Workflow) (bool, error) {
	if wasLone(w) {
		return true, nil
	}
	return v.mainDB.IsJobAfterRun(ctx, w.ID)
}

// explainRunWait explains a released wait for another run.
func (v *Views) explainRunWait(ctx context.Context, row *jobRow) ([]*heddlev1.Reason, error) {
	waits, err := targets.Read(ctx, v.readDB, []uid.Job{{Workflow: row.WorkflowID, Node: row.Node}})
	if err != nil || len(waits) == 0 {
		return nil, err
	}
	shown, err := v.showTargets(ctx, waits)
	if err != nil {
		return nil, err
	}
	text := target.Explain("it", describeTarget(&waits[0], shown[0]))
	if at := row.RunAt.Time; at.Before(model.Never) {
		text += fmt.Sprintf(", until %s at the latest", at.Format(time.RFC3339))
	}
	circle, err := v.explainCircle(ctx, jobsOfWaits(waits))
	return append([]*heddlev1.Reason{{Code: "run", Text: text, Runs: runsOfTarget(shown[0])}}, circle...), err
}

// explainTargetsOfParents explains those of a node's parents that are released waits for other runs.
func (v *Views) explainTargetsOfParents(ctx context.Context, id uid.Workflow, parents []int32) ([]*heddlev1.Reason, error) {
	waits, err := targets.Read(ctx, v.readDB, jobsOfNodes(id, parents))
	if err != nil {
		return nil, err
	}
	shown, err := v.showTargets(ctx, waits)
	if err != nil {
		return nil, err
	}
	var reasons []*heddlev1.Reason
	for i := range waits {
		if waits[i].State != tables.StateReleased || len(reasons) == maxTargetsExplained {
			continue
		}
		name, err := v.describeNodes(ctx, id, []int32{waits[i].Node})
		if err != nil {
			return nil, err
		}
		reasons = append(reasons, &heddlev1.Reason{Code: "run", Text: target.Explain(name, describeTarget(&waits[i], shown[i])), Runs: runsOfTarget(shown[i])})
	}
	circle, err := v.explainCircle(ctx, jobsOfWaits(waits))
	return append(reasons, circle...), err
}

func jobsOfWaits(waits []targets.Wait) []uid.Job {
	jobs := make([]uid.Job, len(waits))
	for i := range waits {
		jobs[i] = waits[i].Job()
	}
	return jobs
}

func jobsOfNodes(id uid.Workflow, nodes []int32) []uid.Job {
	jobs := make([]uid.Job, len(nodes))
	for i, node := range nodes {
		jobs[i] = uid.Job{Workflow: id, Node: node}
	}
	return jobs
}

var phaseWords = map[targets.Phase]string{
	targets.Missing: ", which does not exist",
	targets.Coming:  ", which has been submitted, but is waiting for the engine to import it, or for another run to release its unique key",
	targets.NotYet:  ", which does not exist yet; the wait fails if the awaited run finishes without adding that node",
	targets.NoNode:  ", which does not exist",
	targets.Ended:   ", which has just ended",
}

func describeTarget(w *targets.Wait, shown *heddlev1.Target) string {
	text := target.Show(shown)
	isMissing := w.Other.Phase == targets.Missing
	switch {
	case w.Other.HasEarlierRun:
		text += ", whose schedule has not started the current occurrence"
	case w.MayShowTarget() || isMissing:
		text += phaseWords[w.Other.Phase]
	}
	if isMissing && w.HasOnlyGrace() {
		text += "; the wait fails if the run is still missing after a minute"
	}
	return text
}
