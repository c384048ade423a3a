package lead

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// saveStartsInterval is how old the starts may be that are left of a lost log.
const saveStartsInterval = 10 * time.Second

// unsavedStarts are windows that are to be written, by resource.
type unsavedStarts struct {
	mu      sync.Mutex
	windows map[string]dispatch.Kept
}

// saveStartsPeriodically writes the starts that long rates count beside the log, as long as there are any.
func (l *Leader) saveStartsPeriodically(ctx context.Context) {
	l.unsavedStarts.mu.Lock()
	clear(l.unsavedStarts.windows) // others may have led meanwhile
	l.unsavedStarts.mu.Unlock()
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "writing the starts that rates count"), saveStartsInterval, l.KeepStarts)
}

// KeepStarts writes those since the last call.
func (l *Leader) KeepStarts(ctx context.Context) error {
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
		return nil // the next leader knows them from the log
	}
	if err := l.cfg.Rules.KeepStarts(ctx, reign, slices.Collect(maps.Values(unsaved.windows))); err != nil {
		return err
	}
	clear(unsaved.windows)
	return nil
}
