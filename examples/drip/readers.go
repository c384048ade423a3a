package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// habit describes how a reader reacts to the welcome email, and which email the series should send last.
type habit struct {
	does []heddle.Signal[heddle.None]
	last string
}

var habits = []habit{
	{nil, reminder},
	{nil, reminder},
	{[]heddle.Signal[heddle.None]{clicked}, tips},
	{[]heddle.Signal[heddle.None]{unsubscribed}, welcome},
	{[]heddle.Signal[heddle.None]{clicked, unsubscribed}, welcome},
}

type reader struct {
	habit
	address string

	mu    sync.Mutex
	mails []string // their subjects
	late  bool     // the reader took more than a day, as happens on a busy machine
	err   error
}

// audience simulates the readers.
type audience struct {
	readers   []*reader
	byAddress map[string]*reader
	day       time.Duration
	reacting  sync.WaitGroup
}

func newAudience(n int, day time.Duration) *audience {
	a := &audience{byAddress: map[string]*reader{}, day: day}
	for i := range n {
		r := &reader{habit: habits[i%len(habits)], address: fmt.Sprintf("reader%d@example.org", i+1)}
		a.readers, a.byAddress[r.address] = append(a.readers, r), r
	}
	return a
}

// read records a delivered email. If it is the reader's first, read simulates their reaction.
func (a *audience) read(ctx context.Context, c *heddle.Client, to, subject string) {
	r, arrived := a.byAddress[to], time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mails = append(r.mails, subject)
	if len(r.mails) > 1 || len(r.does) == 0 {
		return
	}
	a.reacting.Go(func() {
		var failed error
		for _, what := range r.does {
			if err := notify(ctx, c, to, what); !errors.Is(err, heddle.ErrRefused) { // the series may be over
				failed = errors.Join(failed, err)
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.late, r.err = time.Since(arrived) >= a.day, failed
	})
}

// check compares a reader's emails with the flow's result and with the reader's actions.
func (r *reader) check(last string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return fmt.Errorf("%s: %w", r.address, r.err)
	case !slices.Equal(r.mails, slices.Compact([]string{welcome, last})):
		return fmt.Errorf("the series of %s ended with %q, but the inbox has %q", r.address, last, r.mails)
	case last != r.last && !r.late:
		return fmt.Errorf("the series of %s ended with %q instead of %q", r.address, last, r.last)
	}
	return nil
}
