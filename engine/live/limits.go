package live

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// resourcesInterval is how old the resources may be that people look at.
const resourcesInterval = time.Second

// sharedLimits asks the scheduler once for all who look at the same resources. After a change of
// the rules, people see what follows of it.
type sharedLimits struct {
	api.Limits
	pages *Pages

	mu         sync.Mutex
	readings   map[resourcesQuery]*resourcesReading
	lastChange time.Time
}

// resourcesQuery is what is asked of the resources.
type resourcesQuery struct {
	prefix string
	limit  int
}

type resourcesReading struct {
	reading  *pace.Reading[[]dispatch.Resource]
	lastUsed time.Time // under the lock of the limits
}

// Due counts the due jobs by resource, once for all who ask.
func (p *Pages) Due(ctx context.Context) (*forecast.Due, error) { return p.due.Recent(ctx) }

// Limits gives those of a node, which people look at.
func (p *Pages) Limits(of api.Limits) api.Limits {
	return &sharedLimits{Limits: of, pages: p, readings: map[resourcesQuery]*resourcesReading{}}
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
