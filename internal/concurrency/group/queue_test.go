package group

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// sized is an item whose value is its size.
type sized int

func (s sized) Size() int { return int(s) }

func atMost(n int) func([]sized) int {
	return func(pending []sized) int { return min(len(pending), n) }
}

func TestItemsThatArriveDuringAWriteShareTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue[sized]
		var groups [][]sized
		var writers sync.WaitGroup
		started := 0
		add := func(item sized) {
			if !q.Add(item) {
				return
			}
			started++
			writers.Go(func() {
				q.Drain(atMost(3), func(items []sized) {
					time.Sleep(time.Second)
					groups = append(groups, slices.Clone(items))
				})
			})
			synctest.Wait()
		}
		began := time.Now()
		for item := range sized(5) {
			add(item)
		}
		if n := q.Len(); n != 4 {
			t.Errorf("%d items wait during the first write, want 4", n)
		}
		writers.Wait()
		add(5)
		writers.Wait()

		if want := [][]sized{{0}, {1, 2, 3}, {4}, {5}}; !slices.EqualFunc(groups, want, slices.Equal) {
			t.Errorf("wrote %v, want %v", groups, want)
		}
		if took := time.Since(began); started != 2 || took != 4*time.Second {
			t.Errorf("%d writers took %v, want 2 and 4s", started, took)
		}
	})
}

func TestAddIfRoom(t *testing.T) {
	var q Queue[sized]
	check := func(item sized, wantAdded, wantStart bool) {
		t.Helper()
		if added, start := q.AddIfRoom(item, 10); added != wantAdded || start != wantStart {
			t.Errorf("item %d: added %t and start %t, want %t and %t", item, added, start, wantAdded, wantStart)
		}
	}
	check(50, true, true) // an empty queue accepts any size
	check(1, false, false)
	var written []sized
	q.Drain(atMost(0), func(items []sized) { // a group has one item all the same
		written = append(written, items...)
		if items[0] == 50 { // it no longer counts while it is being written
			check(4, true, false)
			check(7, false, false)
			check(6, true, false)
		}
	})
	if want := []sized{50, 4, 6}; !slices.Equal(written, want) {
		t.Errorf("wrote %v, want %v", written, want)
	}
}

// The writer ends and starts all the time here. Two at once would race for the count, and miss items.
func TestNoItemIsLeftBehind(t *testing.T) {
	const callers, each = 8, 2000
	var q Queue[sized]
	var wg sync.WaitGroup
	written := 0
	for range callers {
		wg.Go(func() {
			for range each {
				if q.Add(1) {
					wg.Go(func() { q.Drain(atMost(10), func(items []sized) { written += len(items) }) })
				}
			}
		})
	}
	wg.Wait()
	if written != callers*each {
		t.Errorf("wrote %d items, want %d", written, callers*each)
	}
}
