package outofdate

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxCallsPerPage ends the search for the call that read a batch, whose pages double in size.
const maxCallsPerPage = 512

// findCalls returns the batches that changed after their flows had received their results.
func (s *search) findCalls(ctx context.Context) (calls []*heddlev1.OutOfDateCall, err error) {
	rows, err := s.q.DetachedCalls(ctx, db.DetachedCallsParams{ID: s.run, MaxRows: s.limits.OutOfDateCalls})
	if err != nil {
		return nil, err
	}
	s.noteLimit(len(rows), s.limits.OutOfDateCalls)
	batches := map[int32]db.DetachedCallsRow{}
	received := map[int32]time.Time{}
	for _, row := range rows {
		kept, _ := tables.DecodeCall(row.Answer, nil) // a damaged result counts as out of date
		batches[row.Node], received[row.Node] = row, time.UnixMicro(kept.GetEndedUs())
	}
	changeTimes, err := s.readChangeTimes(ctx, s.run, received)
	if err != nil {
		return nil, err
	}
	var changed []int32
	for node, changedAt := range changeTimes {
		if changedAt.After(received[node]) {
			changed = append(changed, node)
		}
	}
	nodes, err := s.readPaths(ctx, changed)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		fromCall, err := s.findReadingCall(ctx, batches[n.Node])
		if err != nil {
			return nil, err
		}
		calls = append(calls, &heddlev1.OutOfDateCall{Node: n.Node, Path: n.Path, Flow: batches[n.Node].Flow, FromCall: fromCall})
	}
	return calls, nil
}

// findReadingCall returns the name of the first call that a flow made after it had read a batch's result, or "".
// That is usually the next call, and calls can be large, so it starts with a small page.
func (s *search) findReadingCall(ctx context.Context, batch db.DetachedCallsRow) (string, error) {
	params := db.CallsAfterParams{ID: s.run, Flow: batch.Flow, Place: batch.Place}
	for params.MaxRows = 2; params.MaxRows <= maxCallsPerPage; params.MaxRows *= 2 {
		rows, err := s.q.CallsAfter(ctx, params)
		if err != nil || len(rows) == 0 {
			return "", err
		}
		for _, row := range rows {
			if call, _ := tables.DecodeCall(row.Body, nil); slices.Contains(call.GetAfter(), batch.Place) {
				return call.GetName(), nil
			}
			params.Place = row.Place
		}
	}
	return "", nil
}
