package heddle

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Handlers of one answer run side by side, whatever the others do: some wait for
// all, some end their goroutine, some return at once.
func TestNoJobWaitsForAnothersHandler(t *testing.T) {
	const n = 300
	bubble(t, WorkerConfig{Slots: n}, func(r *rig) {
		var all sync.WaitGroup
		all.Add(n)
		var number atomic.Int64
		noop.Do(r.w, func(context.Context, None) error {
			all.Done()
			switch number.Add(1) % 3 {
			case 0:
				all.Wait()
			case 1:
				runtime.Goexit()
			}
			return nil
		})
	}, func(r *rig) {
		r.p.add(n, "test.noop")
		endings := map[heddlev1.Ending]int{}
		for _, report := range r.reported(n) {
			endings[report.GetEnding()]++
		}
		if endings[heddlev1.Ending_ENDING_SUCCEEDED] != n*2/3 || endings[heddlev1.Ending_ENDING_FAILED] != n/3 {
			t.Errorf("endings %v", endings)
		}
	})
}
