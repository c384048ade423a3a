package round

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestResidentsKeepToTheirBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		residents := Residents{MaxBytes: 100, MaxIdle: time.Minute}
		var rounds []*Round
		put := func(node int32, bytes int) {
			r := &Round{residence: residence{resume: make(chan struct{})}, exits: make(chan *exit, 1)}
			r.exits <- nil
			rounds = append(rounds, r)
			residents.put(FlowKey{node: node}, r, bytes)
		}
		wantAlive := func(after string, want ...int) {
			t.Helper()
			var alive []int
			for i, r := range rounds {
				select {
				case <-r.residence.resume:
				default:
					alive = append(alive, i)
				}
			}
			if !slices.Equal(alive, want) {
				t.Fatalf("after %s, %v are alive, want %v", after, alive, want)
			}
		}
		put(0, 40)
		put(1, 40)
		put(2, 40)
		wantAlive("too many", 1, 2)
		put(3, 101)
		wantAlive("one that is too large", 1, 2)
		put(2, 40)
		wantAlive("a second one of a flow", 1, 4)
		residents.takeFunction(FlowKey{node: 1})
		<-time.After(2 * time.Minute)
		wantAlive("the idle time", 1)
		put(5, 100)
		wantAlive("one that just fits", 1, 5)
		residents.Close(t.Context())
		put(6, 1)
		wantAlive("Close", 1)
	})
}
