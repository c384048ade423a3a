package lead

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// saveStartsInterval is how often the starts of jobs are saved. If the Raft log is lost, rates miss the starts since
// the last save.
const saveStartsInterval = 10 * time.Second

// unsavedStarts has the recent starts of each resource that were taken from the dispatcher, until they are written.
type unsavedStarts struct {
	mu      sync.Mutex
	windows map[string]dispatch.Kept // by resource
}

// saveStartsPeriodically saves the starts of jobs every saveStartsInterval, until ctx ends.
func (l *Leader) saveStartsPeriodically(ctx context.Context) {
	l.unsavedStarts.mu.Lock()
	clear(l.unsavedStarts.windows) // another leader may have saved newer ones
	l.unsavedStarts.mu.Unlock()
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "saving rate limiter state"), saveStartsInterval, l.SaveStarts)
}

// SaveStarts writes the starts of jobs that count towards rates over more than a minute to the database, for the
// resources that have new ones. They are in the Raft log too. The copy keeps such a rate from beginning at zero if
// that log is lost.
func (l *Leader) SaveStarts(ctx context.Context) error {
	unsaved := &l.unsavedStarts
	unsaved.mu.Lock()
	defer unsaved.mu.Unlock()
	if unsaved.windows == nil {
		unsaved.windows = map[string]dispatch.Kept{}
	}
	changed, err := l.node.Unkept()
	for _, k := range changed {
		unsaved.windows[k.Resource] = k
	}
	reign, leading := l.cfg.Reign()
	if err != nil || !leading || len(unsaved.windows) == 0 {
		return nil // if the reign is over, the next leader reads the starts from the log
	}
	if err := l.cfg.Rules.SaveStarts(ctx, reign, slices.Collect(maps.Values(unsaved.windows))); err != nil {
		return err
	}
	clear(unsaved.windows)
	return nil
}
