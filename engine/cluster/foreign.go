package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

const (
	// foreignLook is the time between two looks at whose database it is, lastingLook
	// at whether somebody has mended a fault that does not pass.
	foreignLook = time.Second
	lastingLook = 10 * time.Second
	// foreignLogEvery is the time between two lines of the log about it.
	foreignLogEvery = time.Minute
	// adoptTime is how long after its start an engine takes over a database that
	// belongs to others, if it was told to.
	adoptTime = 5 * time.Minute
)

// foreign deals with a database that this node may not take over, because another
// cluster owns it or Postgres refuses something for good.
type foreign struct {
	log    *slog.Logger
	disown func(ctx context.Context, owner *takeover.ForeignError) error
	others func(ctx context.Context) bool // one of them reaches a database that the cluster may have
	found  chan error                     // gets the first refusal, and holds it

	mu     sync.Mutex
	adopt  time.Time // until when the database is taken from its owner
	now    error     // why it may not; nil: it may
	logged time.Time
}

func (f *foreign) init(c *Cluster) {
	f.log, f.found = c.log, make(chan error, 1)
	f.disown = func(ctx context.Context, err *takeover.ForeignError) error {
		_, failed := c.store.Disown(ctx, err.Owner, !c.cfg.Ephemeral) // an ephemeral engine adopts at every start
		return failed
	}
	f.others = c.reached
	if c.cfg.Adopt || c.cfg.Ephemeral {
		f.adopt = time.Now().Add(adoptTime)
	}
}

// settle takes the outcome of a Takeover. again says that it shall be tried
// again: the database has been taken from its owner, or may have been meanwhile.
// If all nodes are refused there is nothing to gain by giving the leadership to
// another one, so the one that has it waits; ctx ends when it loses it.
func (f *foreign) settle(ctx context.Context, err error) (again bool) {
	look := lastingLook
	var foreign *takeover.ForeignError
	switch {
	case errors.As(err, &foreign):
		if f.adopts() {
			err := f.disown(ctx, foreign)
			if err == nil {
				f.log.Warn("database taken over from another cluster", "owner", foreign.Owner.String())
				return true
			}
			f.log.Error("cannot take over the database from its owner", "owner", foreign.Owner.String(), "error", err)
		}
		look = foreignLook
	case !store.Lasting(err):
		f.over(err == nil)
		return false
	}
	f.refused(err)
	if f.others(ctx) {
		f.over(false) // the mistake is this node's, and not its cluster's
		return false
	}
	again = pace.Wait(ctx, nil, look)
	if !again {
		f.over(false)
	}
	return again
}

// adopts tells, once, that the database shall be taken from its owner.
func (f *foreign) adopts() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	is := time.Now().Before(f.adopt)
	f.adopt = time.Time{}
	return is
}

// met takes the outcome of what follows a takeover: a start does not wait for what
// does not pass.
func (f *foreign) met(err error) error {
	if store.Lasting(err) {
		f.find(err)
	}
	return err
}

func (f *foreign) find(err error) {
	select {
	case f.found <- err:
	default:
	}
}

func (f *foreign) refused(err error) {
	f.find(err)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = err
	now := time.Now()
	if now.Sub(f.logged) < foreignLogEvery {
		return
	}
	f.logged = now
	if foreign := (*takeover.ForeignError)(nil); errors.As(err, &foreign) {
		f.log.Error("no jobs are dispatched: the database belongs to another cluster", "owner", foreign.Owner.String(), "cluster", foreign.Cluster.String())
	} else {
		f.log.Error("no jobs are dispatched: postgres rejects the leader's statements", "error", store.WithAdvice(err))
	}
}

// over: the database is this cluster's, or this node does not want it any more.
func (f *foreign) over(taken bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now = nil
	if taken {
		f.adopt, f.logged = time.Time{}, time.Time{}
	}
}

// trouble says what is wrong and what to do; "": nothing.
func (f *foreign) trouble() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now == nil {
		return ""
	}
	if foreign := (*takeover.ForeignError)(nil); errors.As(f.now, &foreign) {
		return fmt.Sprintf("%v: give this cluster its own database or, if the other cluster is gone permanently, "+
			"run \"heddle cluster adopt --owner %s\"; if jobs may have been running in that cluster, they run again after \"heddle cluster resume\"", foreign, foreign.Owner)
	}
	return store.WithAdvice(f.now).Error()
}
