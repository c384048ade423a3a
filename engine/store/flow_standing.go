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

// With each report, the row of a flow stores where it stands. The store works that out from the round and the stored
// calls, so workers of every release have it.

// standingsBatchSize is how many flows one call of WorkOutStandings reads.
const standingsBatchSize = 1000

// reported returns the calls of an item's round and what it waits for. Both are nil if it has no round.
func reported(item *model.Finish) ([]*heddlev1.Call, *heddlev1.Awaited) {
	if item.Round == nil {
		return nil, nil
	}
	return item.Round.CallMessages(), item.Round.Awaited
}

// queueCallsToStandAt queues the read of stored calls for the flows that go on, and whose reports do not show where
// they stand. Most reports do, because they bring the call that they wait at.
func (f *flush) queueCallsToStandAt(tx *pipelinedTx, p *roundsPlan) {
	var q db.CallsToStandAtParams
	for k := range p.items {
		item := &f.items[p.items[k].index]
		if ending := roundEnding(item); ending != flow.Parked && ending != flow.Interrupted {
			continue
		}
		calls, awaited := reported(item)
		if _, found := flows.StandingAmong(calls, awaited); found {
			continue
		}
		child := int32(0)
		if nodes := awaited.GetNodes(); len(nodes) > 0 {
			child = nodes[0]
		}
		q.Ords, q.Ids = append(q.Ords, int32(k)), append(q.Ids, item.Job.Workflow)
		q.Nodes, q.Children = append(q.Nodes, item.Job.Node), append(q.Children, child)
	}
	if len(q.Ords) == 0 {
		return
	}
	queueQuery(tx, db.CallsToStandAtQuery, q.Ords, q.Ids, q.Nodes, q.Children).forEach(func(r db.CallsToStandAtView) {
		round := &p.items[r.Ord()]
		round.callsToStandAt = appendStoredCall(round.callsToStandAt, r.Child(), r.BodyNoCopy())
	})
}

// appendStoredCall leaves out a call that cannot be decoded, because the next round reports that.
func appendStoredCall(calls []*heddlev1.Call, child int32, body []byte) []*heddlev1.Call {
	call, err := tables.DecodeCall(body, nil)
	if err != nil {
		return calls
	}
	call.Node = child
	return append(calls, call)
}

// standing returns where the flow stands after this item. It is nil if the row is to keep what it has, which
// counts only as long as no round has written since.
func (t *roundPlanner) standing() *flows.Standing {
	calls, awaited := reported(&t.item)
	switch ending := roundEnding(&t.item); {
	case t.stored.MustStop:
		return nil
	case ending == flow.Stored:
		// To store each call in the middle of a round would cost new entries in all indexes of the row.
		if !slices.ContainsFunc(calls, (*heddlev1.Call).GetUndo) {
			return nil
		}
	case ending != flow.Parked && ending != flow.Interrupted:
		return nil
	case t.item.Round == nil && t.row.hasStanding:
		return nil
	}
	for _, stored := range t.round.callsToStandAt {
		if !slices.ContainsFunc(calls, func(c *heddlev1.Call) bool { return c.GetPlace() == stored.GetPlace() }) {
			calls = append(calls, stored)
		}
	}
	standing, _ := flows.StandingAmong(calls, awaited)
	return &standing
}

// putStanding adds the columns of a standing, which may be nil, to the last flow of SetFlows.
func putStanding(p *db.SetFlowsParams, standing *flows.Standing) {
	if standing == nil {
		standing = &flows.Standing{}
	}
	p.StandCalls, p.StandFors = append(p.StandCalls, standing.Call), append(p.StandFors, int16(standing.WaitingFor))
	p.StandUndoing, p.StandSince = append(p.StandUndoing, standing.Undoing), append(p.StandSince, create.Micros(standing.SinceUs))
}

// WorkOutStandings stores where some flows stand that an engine of an earlier release has parked, or has seen fail.
// It reports whether there may be more.
func (s *Store) WorkOutStandings(ctx context.Context) (more bool, err error) {
	q := db.New(s.mainPool)
	rows, err := q.FlowsWithoutStanding(ctx, standingsBatchSize)
	if err != nil {
		return false, fmt.Errorf("find flows without a standing: %w", err)
	}
	if len(rows) == 0 {
		return false, nil
	}
	var ask db.CallsToStandAtParams
	for i, r := range rows {
		ask.Ords, ask.Ids = append(ask.Ords, int32(i)), append(ask.Ids, r.WorkflowID)
		ask.Nodes, ask.Children = append(ask.Nodes, r.Node), append(ask.Children, r.Need)
	}
	stored, err := q.CallsToStandAt(ctx, ask)
	if err != nil {
		return false, fmt.Errorf("read the calls that flows stand at: %w", err)
	}
	calls := make([][]*heddlev1.Call, len(rows))
	for _, c := range stored {
		calls[c.Ord] = appendStoredCall(calls[c.Ord], c.Child, c.Body)
	}
	put := db.PutStandingsParams{Ids: ask.Ids, Nodes: ask.Nodes}
	for i, r := range rows {
		standing, _ := flows.StandingAmong(calls[i], awaitedInRow(&r))
		put.Turns, put.Writes = append(put.Turns, r.Turn), append(put.Writes, r.Writes)
		put.Calls, put.Waits = append(put.Calls, standing.Call), append(put.Waits, int16(standing.WaitingFor))
		put.Undoing, put.Since = append(put.Undoing, standing.Undoing), append(put.Since, create.Micros(standing.SinceUs))
	}
	if _, err := q.PutStandings(ctx, put); err != nil {
		return false, fmt.Errorf("store where flows stand: %w", err)
	}
	return len(rows) == standingsBatchSize, nil
}

// awaitedInRow returns what a flow has reported that it waits for, as far as its row keeps that.
func awaitedInRow(r *db.FlowsWithoutStandingRow) *heddlev1.Awaited {
	if !r.Parked {
		return nil
	}
	awaited := &heddlev1.Awaited{Signals: flows.Signals(r.Listens)}
	if r.Need != 0 {
		awaited.Nodes = []int32{r.Need}
	}
	return awaited
}
