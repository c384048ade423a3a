package raftsched

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// silenceCheckInterval is the time between two looks at whether the database is silent.
const silenceCheckInterval = 100 * time.Millisecond

var errSilentDatabase = errors.New("the database does not answer this node")

// watchDatabase ends the reign when the database answers another voter and not
// this node. Silence alone, or reads that fail, say little: a statement may be
// slow, a connection dead. So the database is asked over a new connection, and
// the others ask it for themselves. If it answers nobody, there is nothing to be
// gained by another leader.
func (r *reign) watchDatabase() {
	n := r.node
	ticker := time.NewTicker(silenceCheckInterval)
	defer ticker.Stop()
	silentForAll := false // nobody else reaches it either, and it was said
	for {
		select {
		case <-ticker.C:
			if !silentForAll && n.store.Silence() < n.cfg.Timings.Silence {
				continue
			}
		case <-r.probeNow:
		case <-r.ctx.Done():
			return
		}
		successor, ownErr, othersErr := n.probeDatabase(r.ctx)
		switch {
		case r.ctx.Err() != nil:
			return
		case ownErr == nil:
			if silentForAll {
				n.setLeadTrouble(nil)
			}
			silentForAll = false
		case othersErr == nil:
			r.end(fmt.Errorf("%w, and answers %q: %w", errSilentDatabase, successor.ID, ownErr))
			return
		default:
			err := fmt.Errorf("%w: %w; %w", errSilentDatabase, ownErr, othersErr)
			n.setLeadTrouble(err)
			if !silentForAll {
				n.cfg.Logger.Warn("database is silent", "epoch", r.epoch.Load(), "error", err)
			}
			silentForAll = true
			r.sleep(n.cfg.Timings.Answer)
		}
	}
}

// requestDatabaseProbe has the watch ask now.
func (r *reign) requestDatabaseProbe() {
	select {
	case r.probeNow <- struct{}{}:
	default:
	}
}

// probeDatabase asks the database for an answer, here and on the other voters at
// once. others is nil if one of them has got it: heir.
func (n *Node) probeDatabase(ctx context.Context) (successor raft.Server, ownErr, othersErr error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Answer)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() {
		ownErr = n.store.Answers(ctx)
		if ownErr == nil {
			cancel() // then it does not matter
		}
	})
	successor, othersErr = n.successorWithDatabase(ctx)
	wg.Wait()
	return successor, ownErr, othersErr
}

var errNobodyReaches = errors.New("it does not answer any other voter either")

// successorWithDatabase is the voter that shall lead: the furthest of those that the database
// answers now.
func (n *Node) successorWithDatabase(ctx context.Context) (raft.Server, error) {
	candidates, err := n.successorCandidates("")
	if err != nil {
		return raft.Server{}, err
	}
	candidates = n.serversWithDatabase(ctx, candidates)
	if len(candidates) == 0 {
		return raft.Server{}, errNobodyReaches
	}
	return n.mostUpToDate(candidates), nil
}

// serversWithDatabase are those of the servers that the database answers now.
func (n *Node) serversWithDatabase(ctx context.Context, servers []raft.Server) (withDatabase []raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Answer)
	defer cancel()
	errs := make([]error, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() {
			errs[i] = n.cfg.Peers.Reaches(ctx, n.movedAddrs.Of(string(s.ID), string(s.Address)))
		})
	}
	wg.Wait()
	for i, s := range servers {
		if errs[i] == nil {
			withDatabase = append(withDatabase, s)
		}
	}
	return withDatabase
}
