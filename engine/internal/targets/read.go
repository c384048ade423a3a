// Package targets decides when the waits for other runs end. It reads how their targets stand, and has the Watcher with
// which the leader finds the waits to examine. The store writes what it decides. The package starts no goroutine.
package targets

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// Phase says how a target stands.
type Phase uint8

const (
	Missing Phase = iota // there is no such run
	Coming               // its run is in the inbox, or is waiting for its unique key
	Open                 // it has not ended
	NotYet               // its run is open, and has no node at the path so far
	NoNode               // its run has no such node, and will not get one
	Ended                // it has an outcome
)

// State is a target as one statement has read it.
type State struct {
	db.ReadTargetsRow
	Phase Phase
	// HasEarlierRun is true if the target is Missing because its key leads to a run of an earlier period.
	// IsScheduled is then true if the schedule of that run will still decide about this period.
	HasEarlierRun, IsScheduled bool
	// LostTime is the time of this period if that schedule has let it pass without a run, and otherwise zero.
	LostTime time.Time
}

// address names a target. It has either a run or a key.
type address struct {
	run  uid.Workflow
	key  string
	node int32
	path string
}

func (a address) isWholeRun() bool { return a.node == 0 && a.path == "" }

// Wait is the row of a wait, together with the state of its target.
type Wait struct {
	db.ReadRunWaitsRow
	Other *State // waits for the same target share it
}

// Job returns the id of the wait.
func (w *Wait) Job() uid.Job { return uid.Job{Workflow: w.WorkflowID, Node: w.Node} }

func (w *Wait) isReleased() bool { return w.State == tables.StateReleased }

func (w *Wait) hasUnresolvedKey() bool { return w.Target == uid.Workflow{} }

func (w *Wait) address() address {
	a := address{run: w.Target, node: w.TargetNode, path: w.Path}
	if w.hasUnresolvedKey() {
		a.key = w.UniqueKey
	}
	return a
}

// HasOnlyGrace reports whether the wait fails if its target is Missing for longer than target.Grace.
func (w *Wait) HasOnlyGrace() bool { return w.search(0).HasOnlyGrace() }

// search returns the facts of a wait whose target is Missing, and has been for as long as sought.
func (w *Wait) search(sought time.Duration) target.Search {
	return target.Search{
		Sought: sought, HasLimit: w.HasLimit, WasFound: w.Found,
		HasEarlierRun: w.Other.HasEarlierRun, IsScheduled: w.Other.IsScheduled, LostTime: w.Other.LostTime,
	}
}

// MayShowTarget reports whether those who see the wait may also learn how its target stands.
func (w *Wait) MayShowTarget() bool { return w.Found || w.Reach == nil }

// Describe returns the target for people. Until the run has been found, it says only what the maker of the wait has said.
func (w *Wait) Describe() *heddlev1.Target {
	t := &heddlev1.Target{Unique: w.UniqueKey, Path: w.Path}
	switch {
	case w.Found:
		t.Id = FormatID(w.Other.Live, w.TargetNode)
	case w.UniqueKey == "":
		t.Id = FormatID(w.Target, w.TargetNode)
	}
	return t
}

// FormatID returns the id of a node of a run or, for node 0, that of the run.
func FormatID(run uid.Workflow, node int32) string {
	if node == 0 {
		return run.String()
	}
	return uid.Job{Workflow: run, Node: node}.String()
}

// Read returns those of the jobs that are waits for other runs, without the results of their targets.
func Read(ctx context.Context, q *db.Queries, jobs []uid.Job) ([]Wait, error) {
	return readWaits(ctx, q, jobs, false)
}

// ReadWithResults is Read, but also reads the results.
func ReadWithResults(ctx context.Context, q *db.Queries, jobs []uid.Job) ([]Wait, error) {
	return readWaits(ctx, q, jobs, true)
}

func readWaits(ctx context.Context, q *db.Queries, jobs []uid.Job, withResults bool) ([]Wait, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	var params db.ReadRunWaitsParams
	for _, job := range jobs {
		params.Ids = append(params.Ids, job.Workflow)
		params.Nodes = append(params.Nodes, job.Node)
	}
	rows, err := q.ReadRunWaits(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("read %d nodes that are waiting for other runs: %w", len(jobs), err)
	}
	waits := make([]Wait, len(rows))
	addresses := make([]address, len(rows))
	for i := range rows {
		waits[i].ReadRunWaitsRow = rows[i]
		addresses[i] = waits[i].address()
	}
	states, err := readStates(ctx, q, addresses, withResults)
	if err != nil {
		return nil, err
	}
	for i := range waits {
		waits[i].Other = states[addresses[i]]
	}
	return waits, followPeriods(ctx, q, waits, withResults)
}

// readStates reads each of the targets once, however often it is listed.
func readStates(ctx context.Context, q *db.Queries, addresses []address, withResults bool) (map[address]*State, error) {
	if len(addresses) == 0 {
		return nil, nil
	}
	states := map[address]*State{}
	var distinct []address
	params := db.ReadTargetsParams{WithResults: withResults}
	for _, a := range addresses {
		if states[a] != nil {
			continue
		}
		states[a] = &State{}
		distinct = append(distinct, a)
		params.Ids = append(params.Ids, a.run)
		params.UniqueKeys = append(params.UniqueKeys, a.key)
		params.Nodes = append(params.Nodes, a.node)
		params.Paths = append(params.Paths, a.path)
	}
	rows, err := readTargets(ctx, q, params)
	if err != nil {
		return nil, fmt.Errorf("read %d awaited runs: %w", len(distinct), err)
	}
	for i, a := range distinct {
		*states[a] = State{ReadTargetsRow: rows[i], Phase: phaseOf(a, &rows[i])}
	}
	return states, nil
}

// readTargets runs ReadTargets with bounds that include the live runs. Only the statement finds these runs, so it is
// repeated with wider bounds if one of them was outside.
func readTargets(ctx context.Context, q *db.Queries, params db.ReadTargetsParams) ([]db.ReadTargetsRow, error) {
	// The first guess is the day of each target's id or, if the target has only a key, today.
	var runs []uid.Workflow
	for _, id := range params.Ids {
		if id == (uid.Workflow{}) {
			id = uid.First(time.Now())
		}
		runs = append(runs, id)
	}
	for {
		params.First, params.Last = tables.DayBoundsOf(runs)
		rows, err := q.ReadTargets(ctx, params)
		if err != nil {
			return nil, err
		}
		known := len(runs)
		for i := range rows {
			if live := rows[i].Live; live != (uid.Workflow{}) && !tables.IsWithin(live, params.First, params.Last) {
				runs = append(runs, live)
			}
		}
		if len(runs) == known {
			return rows, nil
		}
	}
}

func phaseOf(a address, row *db.ReadTargetsRow) Phase {
	switch {
	case row.IsComing:
		return Coming
	case !row.IsStored:
		return Missing
	case row.Outcome != 0:
		return Ended
	case row.HasNode:
		return Open
	case a.path != "" && !row.RunHasEnded:
		return NotYet
	}
	return NoNode
}
