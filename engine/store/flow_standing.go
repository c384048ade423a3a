package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The standing of a flow is the call that it stands at, and what it waits for there. Its row stores that with each
// report. The store works it out from the round and the stored calls, so it does not depend on the worker's release.

// standingsBatchSize is how many flows one call of WorkOutStandings reads.
const standingsBatchSize = 1000

// callsAndAwaitedOf returns the calls of an item's round, and what the round waits for. Both are nil if it has no round.
func callsAndAwaitedOf(item *model.Finish) ([]*heddlev1.Call, *heddlev1.Awaited) {
	if item.Round == nil {
		return nil, nil
	}
	return item.Round.CallMessages(), item.Round.Awaited
}

// waitsAfter reports whether a flow waits for another round after a round with this ending.
func waitsAfter(ending flow.Ending) bool { return ending == flow.Parked || ending == flow.Interrupted }

// queueCallsToStandAt queues the read of stored calls for the flows that will wait, and whose reports do not show where
// they stand. Most reports do, because they bring the call that they wait at.
func (f *flush) queueCallsToStandAt(tx *pipelinedTx, plan *roundsPlan) {
	var p db.CallsToStandAtParams
	for k := range plan.items {
		item := &f.items[plan.items[k].index]
		if !waitsAfter(roundEnding(item)) {
			continue
		}
		calls, awaited := callsAndAwaitedOf(item)
		if _, found := flows.StandingAmong(calls, awaited); found {
			continue
		}
		var awaitedChild int32
		if nodes := awaited.GetNodes(); len(nodes) > 0 {
			awaitedChild = nodes[0]
		}
		p.Ords = append(p.Ords, int32(k))
		p.Ids = append(p.Ids, item.Job.Workflow)
		p.Nodes = append(p.Nodes, item.Job.Node)
		p.Children = append(p.Children, awaitedChild)
	}
	if len(p.Ords) == 0 {
		return
	}
	queueQuery(tx, db.CallsToStandAtQuery, p.Ords, p.Ids, p.Nodes, p.Children).forEach(func(row db.CallsToStandAtView) {
		found := &plan.items[row.Ord()]
		found.callsToStandAt = appendStoredCall(found.callsToStandAt, row.Child(), row.BodyNoCopy())
	})
}

// appendStoredCall decodes a row of calls and appends it. It leaves out a damaged call, because the next round reports that.
func appendStoredCall(calls []*heddlev1.Call, child int32, body []byte) []*heddlev1.Call {
	call, err := tables.DecodeCall(body, nil)
	if err != nil {
		return calls
	}
	call.Node = child
	return append(calls, call)
}

// standing returns where the flow stands after this report. It returns nil if the row is to keep its old standing.
// Readers ignore that one as soon as a round has written without renewing it.
func (p *roundPlanner) standing() *flows.Standing {
	calls, awaited := callsAndAwaitedOf(&p.item)
	if !p.renewsStanding(calls) {
		return nil
	}
	for _, stored := range p.found.callsToStandAt {
		replaced := slices.ContainsFunc(calls, func(c *heddlev1.Call) bool { return c.GetPlace() == stored.GetPlace() })
		if !replaced {
			calls = append(calls, stored)
		}
	}
	standing, _ := flows.StandingAmong(calls, awaited)
	return &standing
}

// renewsStanding reports whether the report, which brings these calls, stores a new standing.
func (p *roundPlanner) renewsStanding(calls []*heddlev1.Call) bool {
	ending := roundEnding(&p.item)
	switch {
	case p.stored.MustStop: // the round is outdated
		return false
	case ending == flow.Stored:
		// A new standing costs new entries in all indexes of the row. In the middle of a round, only the calls of undo
		// functions are worth that.
		return slices.ContainsFunc(calls, (*heddlev1.Call).GetUndo)
	case !waitsAfter(ending):
		return false
	}
	return p.item.Round != nil || !p.flowRow.hasStanding
}

// appendStanding completes the flow that was last added to the arguments of SetFlows. standing may be nil.
func appendStanding(p *db.SetFlowsParams, standing *flows.Standing) {
	if standing == nil {
		standing = &flows.Standing{}
	}
	p.StandCalls = append(p.StandCalls, standing.Call)
	p.StandFors = append(p.StandFors, int16(standing.WaitingFor))
	p.StandUndoing = append(p.StandUndoing, standing.Undoing)
	p.StandSince = append(p.StandSince, create.TimestampOfMicros(standing.SinceUs))
}

// WorkOutStandings stores the standings of some flows that have none, because an engine of an earlier release has
// written their last report. It reports whether there may be more such flows.
func (s *Store) WorkOutStandings(ctx context.Context) (more bool, err error) {
	rows, err := s.queries.FlowsWithoutStanding(ctx, standingsBatchSize)
	if err != nil {
		return false, fmt.Errorf("find flows whose current call is not recorded: %w", err)
	}
	if len(rows) == 0 {
		return false, nil
	}
	var read db.CallsToStandAtParams
	for i, row := range rows {
		read.Ords = append(read.Ords, int32(i))
		read.Ids = append(read.Ids, row.WorkflowID)
		read.Nodes = append(read.Nodes, row.Node)
		read.Children = append(read.Children, row.Need) // the call that a parked flow waits for
	}
	stored, err := s.queries.CallsToStandAt(ctx, read)
	if err != nil {
		return false, fmt.Errorf("read the calls at which flows are waiting: %w", err)
	}
	callsOfFlow := make([][]*heddlev1.Call, len(rows))
	for _, call := range stored {
		callsOfFlow[call.Ord] = appendStoredCall(callsOfFlow[call.Ord], call.Child, call.Body)
	}
	write := db.PutStandingsParams{Ids: read.Ids, Nodes: read.Nodes}
	for i, row := range rows {
		standing, _ := flows.StandingAmong(callsOfFlow[i], awaitedInRow(&row))
		write.Turns = append(write.Turns, row.Turn)
		write.Writes = append(write.Writes, row.Writes)
		write.Calls = append(write.Calls, standing.Call)
		write.Waits = append(write.Waits, int16(standing.WaitingFor))
		write.Undoing = append(write.Undoing, standing.Undoing)
		write.Since = append(write.Since, create.TimestampOfMicros(standing.SinceUs))
	}
	if _, err := s.queries.PutStandings(ctx, write); err != nil {
		return false, fmt.Errorf("store where flows stand: %w", err)
	}
	return len(rows) == standingsBatchSize, nil
}

// awaitedInRow returns what a flow waits for, as far as its row stores that. It returns nil if the flow is not parked.
func awaitedInRow(row *db.FlowsWithoutStandingRow) *heddlev1.Awaited {
	if !row.Parked {
		return nil
	}
	awaited := &heddlev1.Awaited{Signals: flows.Signals(row.Listens)}
	if row.Need != 0 {
		awaited.Nodes = []int32{row.Need}
	}
	return awaited
}
