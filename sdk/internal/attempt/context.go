package attempt

import (
	"context"
	"sync"
)

// Context of a handler is a context that costs nothing as long as nobody asks when it
// ends: most handlers are over before. From then on it is one of package context.
type Context struct {
	Base context.Context // has values and no end

	mu    sync.Mutex
	cause error           // why it has ended, if that was before anybody asked
	asked context.Context // nil: nobody has
	end   context.CancelCauseFunc
}

// Cancel ends the context; a nil cause is context.Canceled.
func (c *Context) Cancel(cause error) {
	if cause == nil {
		cause = context.Canceled
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.asked != nil:
		c.end(cause)
	case c.cause == nil:
		c.cause = cause
	}
}

// real is the context of package context that stands behind c.
func (c *Context) real() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked == nil {
		c.asked, c.end = context.WithCancelCause(c.Base)
		if c.cause != nil {
			c.end(c.cause)
		}
	}
	return c.asked
}

// Done is closed when the context has ended.
func (c *Context) Done() <-chan struct{} { return c.real().Done() }

// Err is nil until then.
func (c *Context) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.asked != nil:
		return c.asked.Err()
	case c.cause != nil:
		return context.Canceled
	}
	return nil
}

// Value also gives package context what it looks for in contexts of its own, so
// that Cause and contexts derived from c find the real one.
func (c *Context) Value(key any) any { return c.real().Value(key) }

// Cause is the cause of the end, nil before.
func (c *Context) Cause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked != nil {
		return context.Cause(c.asked)
	}
	return c.cause
}
