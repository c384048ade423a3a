package sdkcodec

import (
	"context"
	"sync"
	"time"
)

// rewriteAfter is how long a value that was put is not put again. Many jobs may share one value, and some stores take
// only one write a second for each name.
const rewriteAfter = time.Minute

// recentPuts lets each name be written by one caller at a time, and by none for rewriteAfter once that has succeeded.
type recentPuts struct {
	mu        sync.Mutex
	byName    map[string]*put
	succeeded []*put // in the order of their ends
}

// put is one write to the store. Its other fields are set before done is closed.
type put struct {
	name string
	done chan struct{}

	endedAt   time.Time
	err       error
	abandoned bool // its caller has given up, so err says nothing about the store
}

// once calls write, unless that has succeeded for the name lately. If another caller is writing the name, it shares that result.
func (r *recentPuts) once(ctx context.Context, name string, write func() error) error {
	for {
		p, isNew := r.join(name)
		if isNew {
			return r.run(ctx, p, write)
		}
		select {
		case <-p.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if !p.abandoned {
			return p.err
		}
	}
}

// join returns the running or recent write of a name. If there is none, it returns a new one, which the caller must run.
func (r *recentPuts) join(name string) (p *put, isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.succeeded) > 0 && time.Since(r.succeeded[0].endedAt) >= rewriteAfter {
		delete(r.byName, r.succeeded[0].name)
		r.succeeded = r.succeeded[1:]
	}
	if p := r.byName[name]; p != nil {
		return p, false
	}
	p = &put{name: name, done: make(chan struct{}), abandoned: true} // it stays abandoned if the store panics
	r.byName[name] = p
	return p, true
}

func (r *recentPuts) run(ctx context.Context, p *put, write func() error) error {
	defer r.end(p)
	p.err = write()
	p.abandoned = p.err != nil && ctx.Err() != nil
	return p.err
}

// end wakes those who wait for a write, and remembers it if it has succeeded.
func (r *recentPuts) end(p *put) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.endedAt = time.Now()
	if p.err == nil && !p.abandoned {
		r.succeeded = append(r.succeeded, p)
	} else {
		delete(r.byName, p.name)
	}
	close(p.done)
}
