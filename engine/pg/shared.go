package pg

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/singleflight"
)

var errClosed = errors.New("the connections to postgres are closed")

// sharedCall runs one call at a time, and gives its result to all who have waited for it. It adds to
// singleflight that close waits for the call, which may outlive its callers.
type sharedCall struct {
	group   singleflight.Group
	running sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// do starts call unless it is already running, and waits for its result or for ctx.
// If ctx ends, the call continues for the other callers.
func (c *sharedCall) do(ctx context.Context, call func() error) error {
	result := c.group.DoChan("", func() (any, error) {
		if !c.begin() {
			return nil, errClosed
		}
		defer c.running.Done()
		return nil, call()
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// begin counts a call as running. It returns false after close.
func (c *sharedCall) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.running.Add(1)
	}
	return !c.closed
}

// close refuses further calls, and waits for the running one.
func (c *sharedCall) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.running.Wait()
}
