package live

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// resourcesInterval is the shortest time between two reads of the same resources.
const resourcesInterval = time.Second

// sharedLimits wraps an api.Limits, so that all who list the same resources share one request to the scheduler.
// After a limit was changed, or a resource closed or opened, it returns no list from before that change.
type sharedLimits struct {
	api.Limits
	pages *Pages

	mu         sync.Mutex
	readings   map[resourcesQuery]*resourcesReading
	lastChange time.Time
}

// resourcesQuery has the arguments of a call of Resources.
type resourcesQuery struct {
	prefix string
	limit  int
}

type resourcesReading struct {
	reading  *pace.Reading[[]dispatch.Resource]
	lastUsed time.Time // guarded by sharedLimits.mu
}

// Due counts the due jobs by resource, once for all who ask.
func (p *Pages) Due(ctx context.Context) (*forecast.Due, error) { return p.due.Recent(ctx) }

// Limits returns a wrapper of limits whose callers share the reads of resources.
func (p *Pages) Limits(limits api.Limits) api.Limits {
	return &sharedLimits{Limits: limits, pages: p, readings: map[resourcesQuery]*resourcesReading{}}
}

// Resources implements api.Limits.
func (l *sharedLimits) Resources(ctx context.Context, prefix string, limit int) ([]dispatch.Resource, error) {
	l.mu.Lock()
	now, key := time.Now(), resourcesQuery{prefix, limit}
	maps.DeleteFunc(l.readings, func(_ resourcesQuery, r *resourcesReading) bool { return now.Sub(r.lastUsed) > idleTimeout })
	r := l.readings[key]
	if r == nil {
		r = &resourcesReading{}
		r.reading = newReading(l.pages, resourcesInterval, func(ctx context.Context) ([]dispatch.Resource, error) {
			return l.Limits.Resources(ctx, prefix, limit)
		})
		l.readings[key] = r
	}
	r.lastUsed = now
	changed := l.lastChange
	l.mu.Unlock()
	if now.Sub(changed) > resourcesInterval {
		return r.reading.Recent(ctx)
	}
	return r.reading.Since(ctx, changed)
}

// Put implements api.Limits.
func (l *sharedLimits) Put(ctx context.Context, limit dispatch.Limit, overwrite bool) (dispatch.Limit, error) {
	defer l.noteChange()
	return l.Limits.Put(ctx, limit, overwrite)
}

// Delete implements api.Limits.
func (l *sharedLimits) Delete(ctx context.Context, match string) error {
	defer l.noteChange()
	return l.Limits.Delete(ctx, match)
}

// Close implements api.Limits.
func (l *sharedLimits) Close(ctx context.Context, resource string, d time.Duration) error {
	defer l.noteChange()
	return l.Limits.Close(ctx, resource, d)
}

// Open implements api.Limits.
func (l *sharedLimits) Open(ctx context.Context, resource string) error {
	defer l.noteChange()
	return l.Limits.Open(ctx, resource)
}

func (l *sharedLimits) noteChange() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastChange = time.Now()
}
