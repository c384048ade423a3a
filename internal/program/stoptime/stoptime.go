// Package stoptime has an engine tell the workers that run beside it, in one
// program, how long they may take to stop: the engine stops after them, and all
// of it has to fit into the time that a supervisor gives the program.
package stoptime

import (
	"context"
	"time"
)

// Limits of a worker's stop, in the order in which it goes through them.
type Limits struct {
	// Handlers is how long running handlers may continue.
	Handlers time.Duration
	// Grace is how long they may take to return after their contexts have ended.
	Grace time.Duration
	// Reports is how long the worker waits until its last reports are acknowledged.
	Reports time.Duration
	// Close is how long it may take to close its session.
	Close time.Duration
}

// Total is how long a stop takes at most.
func (l Limits) Total() time.Duration { return l.Handlers + l.Grace + l.Reports + l.Close }

// Within gives the smaller one of each two limits.
func (l Limits) Within(other Limits) Limits {
	return Limits{
		Handlers: min(l.Handlers, other.Handlers), Grace: min(l.Grace, other.Grace),
		Reports: min(l.Reports, other.Reports), Close: min(l.Close, other.Close),
	}
}

type key struct{}

// With gives a context that tells the workers that run under it their limits.
func With(ctx context.Context, l Limits) context.Context { return context.WithValue(ctx, key{}, l) }

// From gives the limits of the workers under a context, if it has any.
func From(ctx context.Context) (l Limits, ok bool) {
	l, ok = ctx.Value(key{}).(Limits)
	return l, ok
}
