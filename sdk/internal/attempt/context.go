package attempt

import (
	"context"
	"sync"
)

// Context is the part of a handler's context that can be cancelled. Most handlers return without using their context,
// so it calls context.WithCancelCause, which allocates, only when somebody calls Done or Value.
type Context struct {
	Base context.Context // supplies the values, and is never cancelled

	mu         sync.Mutex
	cause      error           // set by a Cancel that came while real was nil
	real       context.Context // nil until ensureReal is called
	cancelReal context.CancelCauseFunc
}

// Cancel ends the context. A nil cause stands for context.Canceled. Only the first cause counts.
func (c *Context) Cancel(cause error) {
	if cause == nil {
		cause = context.Canceled
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.real != nil:
		c.cancelReal(cause)
	case c.cause == nil:
		c.cause = cause
	}
}

// ensureReal returns the standard context to which c delegates, and makes it on the first call.
func (c *Context) ensureReal() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real == nil {
		c.real, c.cancelReal = context.WithCancelCause(c.Base)
		if c.cause != nil {
			c.cancelReal(c.cause)
		}
	}
	return c.real
}

// Done implements context.Context.
func (c *Context) Done() <-chan struct{} { return c.ensureReal().Done() }

// Err implements context.Context.
func (c *Context) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.real != nil:
		return c.real.Err()
	case c.cause != nil:
		return context.Canceled
	}
	return nil
}

// Value implements context.Context. Package context also calls it to find the nearest context that can be
// cancelled, so it has to ask the real one. Otherwise context.Cause and derived contexts would not work.
func (c *Context) Value(key any) any { return c.ensureReal().Value(key) }

// Cause is context.Cause, without making the real context.
func (c *Context) Cause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real != nil {
		return context.Cause(c.real)
	}
	return c.cause
}
