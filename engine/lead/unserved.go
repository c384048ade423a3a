package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// unservedInterval is how often the leader checks for due jobs that no worker serves. It warns only at the second
// check in a row, since workers are briefly away during an upgrade.
const unservedInterval = 10 * time.Second

// watchUnserved warns of due jobs whose queue or kind no connected worker serves. It warns once for a route, and
// again only if the route was served or empty in between.
func (l *Leader) watchUnserved(ctx context.Context) {
	var checksInARow map[int32]int
	for pace.Wait(ctx, nil, unservedInterval) {
		checksInARow = l.CheckUnserved(ctx, checksInARow)
	}
}

// CheckUnserved makes one check of watchUnserved. It returns, by route, how many checks in a row have found due jobs
// without a worker. before is the result of the previous call.
func (l *Leader) CheckUnserved(ctx context.Context, before map[int32]int) map[int32]int {
	due, err := l.views.DueRoutes(ctx)
	if err != nil {
		return before // a failed check does not count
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
