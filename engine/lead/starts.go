package lead

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// startsPace is how old the starts may be that are left of a lost log.
const startsPace = 10 * time.Second

// unkept are windows that are to be written, by resource.
type unkept struct {
	mu      sync.Mutex
	windows map[string]dispatch.Kept
}

// keepStarts writes the starts that long rates count beside the log, as long as there are any.
func (w *Leader) keepStarts(ctx context.Context) {
	w.unkept.mu.Lock()
	clear(w.unkept.windows) // others may have led meanwhile
	w.unkept.mu.Unlock()
	every(ctx, w.begin(ctx, "writing the starts that rates count"), startsPace, w.KeepStarts)
}

// KeepStarts writes those since the last call.
func (w *Leader) KeepStarts(ctx context.Context) error {
	u := &w.unkept
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.windows == nil {
		u.windows = map[string]dispatch.Kept{}
	}
	news, err := w.node.Unkept()
	for _, k := range news {
		u.windows[k.Resource] = k
	}
	reign, leading := w.cfg.Reign()
	if err != nil || !leading || len(u.windows) == 0 {
		return nil // the next leader knows them from the log
	}
	if err := w.cfg.Rules.KeepStarts(ctx, reign, slices.Collect(maps.Values(u.windows))); err != nil {
		return err
	}
	clear(u.windows)
	return nil
}
