package raftsched

import (
	"strconv"
	"testing"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

func TestDistantJobsAreNotWalkedOverAgain(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		for n := range int32(2 * maxDistantRowsInWalk) {
			w.table.insert(10+n, func(r *dispatch.Row) { r.RunAt += (72 * time.Hour).Microseconds() })
		}
		k := w.worker("p")
		w.table.set(func() { clear(w.table.statements) })
		for range 12 {
			k.poll(1, 5*time.Second)
			k.mustBeat()
		}
		w.table.set(func() {
			if n := w.table.statements["walk"]; n != 1 {
				t.Errorf("%d walks in a minute, want only the one that has met the jobs", n)
			}
		})
		w.table.insert(1)
		if grants := k.poll(1, 2*time.Second); len(grants) != 1 {
			t.Error("a due job without a hint has not started within 2 seconds (I10)")
		}
	})
}

func TestFullHintStartsAWholeScan(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		// Streams that nobody serves lie before the due job in the index, and take many scans.
		w.table.set(func() { w.table.routes = append(w.table.routes, dispatch.Route{ID: 0, Queue: "unserved", Kind: "a"}) })
		k := w.worker("p")
		if err := w.node.reign.Load().call(func(l *loop) { l.reads.noWalkUntil = l.now.Add(time.Hour) }); err != nil {
			t.Fatal(err)
		}
		var other dispatch.Row
		for n := range int32(4000) {
			other = w.table.insert(10+n, func(r *dispatch.Row) { r.Lane = dispatch.Lane{Route: 0, Key: strconv.Itoa(int(n))} })
		}
		w.table.insert(1)
		full := make([]dispatch.LanePriority, dispatch.MaxHintStreams)
		for i := range full {
			full[i] = streamOf(&other)
		}
		w.node.Hint(full)
		if grants := k.poll(1, 2*time.Second); len(grants) != 1 {
			t.Error("a due job that a full hint lacked has not started within 2 seconds")
		}
	})
}
