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
	// standingsInterval is how often the leader looks for flows whose standing is not known. Nearly all of them
	// are there when it takes over.
	standingsInterval = 30 * time.Second
	// standingsPause leaves the database to others between two parts.
	standingsPause = 50 * time.Millisecond
)

// backfillStandings stores where the flows stand that engines of earlier releases have parked.
func (l *Leader) backfillStandings(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "work out where flows stand").asChore()
	for {
		pause := standingsInterval
		failed, stop := loop.try(ctx, func() error {
			more, err := l.store.WorkOutStandings(ctx)
			if more {
				pause = standingsPause
			}
			return err
		})
		if stop || !failed && !pace.Wait(ctx, nil, pause) {
			return
		}
	}
}

// requireFeaturesOfFilter answers nil if every leader will know the conditions of an operation's filter. One that does not could
// not go on with the operation, or would change too many jobs.
func (l *Leader) requireFeaturesOfFilter(ctx context.Context, f *heddlev1.JobFilter) error {
	if !flow.FilterNeedsWholeFlows(f) {
		return nil
	}
	return l.requireLevel(ctx, fsm.AbilitiesWholeFlows, "operations with this filter")
}
