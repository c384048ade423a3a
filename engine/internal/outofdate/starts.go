package outofdate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// startTimes has, by node, when the oldest work that the node keeps was started.
type startTimes map[int32]time.Time

func (t startTimes) add(node int32, at time.Time) {
	if earliest, isKnown := t[node]; !isKnown || at.Before(earliest) {
		t[node] = at
	}
}

func (t startTimes) addFirstCall(node int32, body []byte) {
	if call, _ := tables.DecodeCall(body, nil); call.GetAtUs() != 0 { // a damaged call has no time
		t.add(node, time.UnixMicro(call.GetAtUs()).Add(callClockError))
	}
}

// readStartTimes returns when each reader started the oldest work that it keeps. It omits those that keep none.
// It may also omit a batch whose work started after all sources had finished.
func (s *search) readStartTimes(ctx context.Context, readers []db.ReadersOfRow, finishTimes map[int32]pgtype.Timestamptz) (startTimes, error) {
	if len(readers) == 0 {
		return nil, nil
	}
	nodes := make([]int32, len(readers))
	startsEarly := map[int32]bool{}
	lastFinish := finishTimes[readers[0].Source]
	for i, r := range readers {
		nodes[i] = r.Node
		startsEarly[r.Node] = startsEarly[r.Node] || s.repair.startsBeforeChange(r)
		if at := finishTimes[r.Source]; lastFinish.InfinityModifier == pgtype.Finite && (at.InfinityModifier != pgtype.Finite || at.Time.After(lastFinish.Time)) {
			lastFinish = at
		}
	}
	nodes = distinct(nodes)
	rows, err := s.q.StartsOfKeptWork(ctx, db.StartsOfKeptWorkParams{ID: s.run, Nodes: nodes})
	if err != nil {
		return nil, err
	}
	times := startTimes{}
	for _, row := range rows {
		if row.StartedAt.Valid {
			times.add(row.Node, row.StartedAt.Time)
		}
		if row.ReadyAt.Valid && startsEarly[row.Node] {
			times.add(row.Node, row.ReadyAt.Time)
		}
		times.addFirstCall(row.Node, row.FirstCall)
	}
	if len(rows) == len(nodes) { // no reader is a batch
		return times, nil
	}
	return times, s.addStartsOfBatches(ctx, nodes, lastFinish, times)
}

// addStartsOfBatches adds the batches among some sorted nodes. A retry resets a batch's own start time, and any member
// may be the oldest, so all of them are read. The ranges of batches can overlap, but each job is read only once.
func (s *search) addStartsOfBatches(ctx context.Context, nodes []int32, before pgtype.Timestamptz, times startTimes) error {
	batches, err := s.q.BatchesFrom(ctx, db.BatchesFromParams{ID: s.run, FirstNode: nodes[0]})
	if err != nil {
		return err
	}
	isNeeded := map[int32]bool{}
	var ranges []nodeRange
	for i, batch := range batches.Nodes { // a batch comes before those inside it
		if _, isReader := slices.BinarySearch(nodes, batch); isReader || isNeeded[batches.Parents[i]] {
			isNeeded[batch] = true
			ranges = append(ranges, nodeRange{batches.Los[i], batches.His[i]})
		}
	}
	los, his := mergeRanges(ranges)
	members, err := s.q.StartsOfKeptMembers(ctx, db.StartsOfKeptMembersParams{ID: s.run, Los: los, His: his, StartedBefore: before})
	if err != nil {
		return err
	}
	for i, batch := range members.Batches {
		if isNeeded[batch] {
			times.add(batch, members.Starts[i].Time)
		}
	}
	calls, err := s.q.FirstCallsOfKeptMembers(ctx, db.FirstCallsOfKeptMembersParams{ID: s.run, Los: los, His: his, MaxRows: s.limits.OutOfDateRows})
	s.noteLimit(len(calls), s.limits.OutOfDateRows)
	for _, call := range calls {
		if isNeeded[call.Batch] {
			times.addFirstCall(call.Batch, call.Body)
		}
	}
	for i, batch := range slices.Backward(batches.Nodes) {
		if started, hasStarted := times[batch]; hasStarted && isNeeded[batches.Parents[i]] {
			times.add(batches.Parents[i], started)
		}
	}
	return err
}

type nodeRange struct{ lo, hi int32 }

// mergeRanges returns the bounds of disjoint ranges that cover the same nodes.
func mergeRanges(ranges []nodeRange) (los, his []int32) {
	slices.SortFunc(ranges, func(a, b nodeRange) int { return cmp.Compare(a.lo, b.lo) })
	for _, r := range ranges {
		if last := len(his) - 1; last >= 0 && r.lo-1 <= his[last] {
			his[last] = max(his[last], r.hi)
		} else {
			los, his = append(los, r.lo), append(his, r.hi)
		}
	}
	return los, his
}
