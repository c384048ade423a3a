package views

import (
	"context"
	"maps"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// flowFilter has the conditions that only flows can match. They are not in the rows of jobs, so such a search
// takes its keys from an index and reads the rows by those.
type flowFilter struct {
	mark            heddlev1.Mark // 0: any or none
	markOpen, stuck bool
}

func newFlowFilter(m *heddlev1.JobFilter) flowFilter {
	return flowFilter{mark: m.GetMark(), markOpen: m.GetMarkOpen(), stuck: m.GetStuck()}
}

// checkMark refuses a condition on the mark that names none.
func checkMark(m *heddlev1.JobFilter) error {
	if m.Mark == nil || m.GetMark() != 0 && heddlev1.Mark_name[int32(m.GetMark())] != "" {
		return nil
	}
	return tables.Invalid("filter.mark is %v, which is not a mark; give one such as MARK_UNDO_FAILED, or leave it out", m.GetMark())
}

// ofFlows reports whether the filter has such a condition.
func (f *flowFilter) ofFlows() bool { return *f != flowFilter{} }

// dropOthers removes the rows that do not match.
func (f *flowFilter) dropOthers(ctx context.Context, q *db.Queries, rows map[paging.Key]*viewRow) error {
	if !f.ofFlows() || len(rows) == 0 {
		return nil
	}
	var ask db.FlowTroublesParams
	for k := range rows {
		ask.Ids, ask.Nodes = append(ask.Ids, k.ID), append(ask.Nodes, k.Node)
	}
	troubles, err := q.FlowTroubles(ctx, ask)
	matches := make(map[paging.Key]bool, len(troubles))
	for _, t := range troubles {
		k := paging.Key{ID: ask.Ids[t.Ord-1], Node: ask.Nodes[t.Ord-1]}
		matches[k] = (f.mark == 0 || f.mark == heddlev1.Mark(t.Mark)) && (!f.markOpen || t.MarkOpen) && (!f.stuck || t.StuckAt.Valid)
	}
	maps.DeleteFunc(rows, func(k paging.Key, _ *viewRow) bool { return !matches[k] })
	return err
}

// findFlows finds the next jobs of a filter with such conditions, newest first.
func (v *Views) findFlows(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyPage, error) {
		keys, err := f.flowKeys(ctx, v.rdb, from, n)
		return wholePage(keys, int(n)), err
	})
}

// keyPage has the keys of the jobs that may match in one step of a search, newest first.
type keyPage struct {
	keys   []paging.Key
	end    paging.Key // where the next step begins
	isLast bool
}

// wholePage returns the page of a step that has asked for n keys, and leaves none out.
func wholePage(keys []paging.Key, n int) keyPage {
	if len(keys) < n {
		return keyPage{keys: keys, isLast: true}
	}
	return keyPage{keys: keys, end: keys[n-1]}
}

// findByKeys reads the rows of the keys that next gives, until the page is full or the time is over.
func (v *Views) findByKeys(ctx context.Context, f *jobFilter, at paging.Key, size int, next func(from paging.Key, n int32) (keyPage, error)) (*foundJobs, error) {
	found := &foundJobs{}
	for step := size + 1; ; step = min(2*step, max(mostAmong, size+1)) {
		page, err := next(at, int32(step))
		if err != nil {
			return nil, err
		}
		rows, err := f.readRows(ctx, v.rdb, page.keys)
		if err != nil {
			return nil, err
		}
		for _, k := range page.keys {
			if row := rows[k]; row != nil && f.keeps(v, row) {
				found.rows = append(found.rows, *row)
			}
		}
		if page.isLast || len(found.rows) > size {
			found.cut(f, size)
			return found, nil
		}
		at = page.end
		if !time.Now().Before(f.until) {
			found.token, found.back = paging.Token(at), uid.Time(at.ID)
			return found, nil
		}
	}
}

// flowKeys returns the next keys from the smallest index that has all flows of the filter.
func (f *jobFilter) flowKeys(ctx context.Context, q *db.Queries, at paging.Key, limit int32) ([]paging.Key, error) {
	span := db.StuckKeysParams{WorkflowID: at.ID, Node: at.Node, LowWorkflowID: f.floor.ID, LowNode: f.floor.Node, MaxRows: limit}
	switch {
	case f.stuck:
		return keysOf(q.StuckKeys(ctx, span))
	case f.markOpen:
		return keysOf(q.OpenMarkKeys(ctx, db.OpenMarkKeysParams(span)))
	}
	return keysOf(q.MarkKeys(ctx, db.MarkKeysParams{
		Mark: int16(f.mark), WorkflowID: at.ID, Node: at.Node, LowWorkflowID: f.floor.ID, LowNode: f.floor.Node, MaxRows: limit,
	}))
}

func keysOf[R db.StuckKeysRow | db.OpenMarkKeysRow | db.MarkKeysRow | db.StandingKeysBetweenRow](rows []R, err error) ([]paging.Key, error) {
	keys := make([]paging.Key, 0, len(rows))
	for _, r := range rows {
		keys = append(keys, paging.Key{ID: db.StuckKeysRow(r).WorkflowID, Node: db.StuckKeysRow(r).Node})
	}
	return keys, err
}
