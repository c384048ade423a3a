package store

import (
	"testing"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/internal/uid"
)

// Groups of submissions keep the order and their bound, and no id stands in one
// twice; a large one is alone.
func TestSubmitQueue(t *testing.T) {
	t.Parallel()
	var q submitQueue
	q.init()
	var plans []*create.Plan
	for i := range 3*maxGroupRows + 10 {
		plans = append(plans, &create.Plan{ID: uid.Workflow{byte(i), byte(i >> 8)}, RowCount: 1})
		if i%100 == 0 {
			plans = append(plans, &create.Plan{ID: plans[len(plans)-1].ID, RowCount: 1})
		}
	}
	plans[50].RowCount = 2 * maxGroupRows
	if !q.put(plans[:1000]) || !q.put(plans[1000:]) {
		t.Fatal("the queue is closed")
	}
	q.close()
	if q.put(plans[:1]) {
		t.Error("a closed queue takes more")
	}
	place := map[*create.Plan]int{}
	for i, p := range plans {
		place[p] = i
	}
	taken := map[uid.Workflow]int{}
	n := 0
	for group := q.nextGroup(); group != nil; group = q.nextGroup() {
		weight, last := 0, -1
		in := map[uid.Workflow]bool{}
		for _, p := range group {
			if in[p.ID] {
				t.Errorf("%s stands in a group twice", p.ID)
			}
			in[p.ID] = true
			if before, some := taken[p.ID]; some && before > place[p] {
				t.Errorf("%s: the second comes first", p.ID)
			}
			if place[p] < last {
				t.Errorf("place %d comes behind place %d", place[p], last)
			}
			last, taken[p.ID] = place[p], place[p]
			weight += p.RowCount
		}
		if len(group) == 0 || weight > maxGroupRows && len(group) > 1 {
			t.Errorf("a group of %d with a weight of %d", len(group), weight)
		}
		n += len(group)
	}
	if n != len(plans) {
		t.Errorf("%d of %d came", n, len(plans))
	}
}
