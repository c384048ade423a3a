package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

const (
	// standingsInterval is how often the leader checks for flows whose standing is not stored. Nearly all such flows
	// already exist at its takeover.
	standingsInterval = 30 * time.Second
	// standingsPause is the pause between two pages of flows, which leaves the database to other work.
	standingsPause = 50 * time.Millisecond
)

// backfillStandings computes and stores the standings of flows that engines of earlier releases have parked without
// one.
func (l *Leader) backfillStandings(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "recording where flows are waiting").asChore()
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
