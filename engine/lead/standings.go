package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// standingsCheck is how often the leader looks for flows whose standing is not known. Nearly all of them
	// are there when it takes over.
	standingsCheck = 30 * time.Second
	// standingsPause leaves the database to others between two parts.
	standingsPause = 50 * time.Millisecond
)

// workOutStandings stores where the flows stand that engines of earlier releases have parked.
func (w *Leader) workOutStandings(ctx context.Context) {
	loop := w.begin(ctx, "work out where flows stand").asChore()
	for {
		pause := standingsCheck
		again, stop := loop.try(ctx, func() error {
			more, err := w.store.WorkOutStandings(ctx)
			if more {
				pause = standingsPause
			}
			return err
		})
		if stop || !again && !pace.Wait(ctx, nil, pause) {
			return
		}
	}
}

// mayKeepFilter answers nil if every leader will know the conditions of an operation's filter. One that does not could
// not go on with the operation, or would change too many jobs.
func (w *Leader) mayKeepFilter(ctx context.Context, f *heddlev1.JobFilter) error {
	if !flow.FilterNeedsWholeFlows(f) {
		return nil
	}
	return w.mayUse(ctx, fsm.AbilitiesWholeFlows, "operations with this filter")
}
