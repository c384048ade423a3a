package finish

import (
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Groups keep the order, their bound, and the repeats for later.
func TestGather(t *testing.T) {
	f := &flusher{wake: make(chan struct{}, 1)}
	var items []*item
	for n := range 2*maxFlushItems + 10 {
		items = append(items, &item{lease: fsm.Lease{Job: jobID(n)}})
		if n%100 == 0 {
			items = append(items, &item{lease: fsm.Lease{Job: jobID(n), ID: 1}})
		}
	}
	over := &reportCall{isAbandoned: true}
	items[5].call = over
	f.push(items)
	var seen fsm.JobMap[bool]
	taken := make(map[fsm.Lease]bool)
	for round := 0; len(taken) < len(items)-1; round++ {
		group := f.nextGroup(nil, &seen)
		if len(group) == 0 || len(group) > maxFlushItems {
			t.Fatalf("round %d: a group of %d", round, len(group))
		}
		once := make(map[uid.Job]bool)
		for _, it := range group {
			if once[it.lease.Job] || taken[it.lease] || it.call == over {
				t.Fatalf("round %d: %v is taken wrongly", round, it.lease)
			}
			once[it.lease.Job], taken[it.lease] = true, true
		}
	}
	if len(f.pending) != 0 {
		t.Errorf("%d items are left", len(f.pending))
	}
}

// Groups, and what waits, are bounded in bytes as well: the server takes no
// message of a gigabyte, and memory has an end.
func TestGatherBoundsBytes(t *testing.T) {
	f := &flusher{wake: make(chan struct{}, 1)}
	const size = maxFlushBytes / 4
	var items []*item
	call := &reportCall{unanswered: 1000, results: make([]model.Reported, 1000), done: make(chan struct{})}
	for n := range maxPendingBytes/size + 10 {
		items = append(items, &item{lease: fsm.Lease{Job: jobID(n)}, size: size, call: call, index: n})
	}
	items[1].lease = items[0].lease   // waits for the next group
	items[2].size = 2 * maxFlushBytes // is alone in its group
	f.push(items)
	turnedAway := 0
	for _, r := range call.results {
		if r.Verdict == model.Resend {
			turnedAway++
		}
	}
	if turnedAway < 10 || turnedAway > 20 {
		t.Errorf("%d reports were turned away", turnedAway)
	}
	lost := &item{lease: fsm.Lease{Job: jobID(len(items))}, size: size} // nobody would send it again
	f.push([]*item{lost})
	var seen fsm.JobMap[bool]
	var taken []*item
	for group := f.nextGroup(nil, &seen); len(group) > 0; group = f.nextGroup(nil, &seen) {
		bytes := 0
		for _, it := range group {
			bytes += it.size
		}
		if bytes > maxFlushBytes && len(group) > 1 {
			t.Errorf("a group of %d with %d bytes", len(group), bytes)
		}
		taken = append(taken, group...)
	}
	if len(taken) != len(items)-turnedAway+1 || taken[len(taken)-1] != lost {
		t.Errorf("%d items came, of %d", len(taken), len(items)-turnedAway+1)
	}
	if f.pendingBytes != 0 {
		t.Errorf("%d bytes are counted that nobody keeps", f.pendingBytes)
	}
}
