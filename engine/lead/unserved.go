package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/pace"
)

// unservedInterval is how often it is looked for jobs without a worker. They are
// logged at the second look: workers come and go during an upgrade.
const unservedInterval = 10 * time.Second

// watchUnserved warns of due jobs whose queue or kind no connected worker serves,
// once until there was one.
func (l *Leader) watchUnserved(ctx context.Context) {
	var checksInARow map[int32]int
	for pace.Wait(ctx, nil, unservedInterval) {
		checksInARow = l.LookUnserved(ctx, checksInARow)
	}
}

// LookUnserved looks once. It takes and gives how many looks in a row found jobs
// of a route without a worker.
func (l *Leader) LookUnserved(ctx context.Context, before map[int32]int) map[int32]int {
	due, err := l.views.DueRoutes(ctx)
	if err != nil {
		return before // the next look will tell
	}
	checksInARow := make(map[int32]int)
	for _, r := range due {
		served := l.cfg.Workers.Serving(r.Queue, r.Kind)
		if served.Kind {
			continue
		}
		checksInARow[r.ID] = before[r.ID] + 1
		if checksInARow[r.ID] != 2 {
			continue
		}
		missing := "queue"
		if served.Queue {
			missing = "kind"
		}
		l.log.Warn("jobs are waiting, but no connected worker serves their "+missing, "queue", r.Queue, "kind", r.Kind)
	}
	return checksInARow
}
