package raftsched

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// silenceCheckInterval is how often the leader checks whether the database is silent.
const silenceCheckInterval = 100 * time.Millisecond

var errSilentDatabase = errors.New("the database does not respond to this node")

// watchDatabase ends the reign if the database responds to another voter but not to this node.
//
// Silence or failed reads prove little, since a statement may be slow, or one connection dead. So they only start
// a probe, in which each voter tries a new connection. If the database responds to none of them, the reign
// continues, because another leader would do no better.
func (r *reign) watchDatabase() {
	n := r.node
	ticker := time.NewTicker(silenceCheckInterval)
	defer ticker.Stop()
	silentForAll := false // the last probe has failed on all voters, and that has been logged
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
			pace.Wake(r.checkWritesSoon)
			if !silentForAll {
				n.cfg.Logger.Warn("database is not responding", "epoch", r.epoch.Load(), "error", err)
			}
			silentForAll = true
			r.sleep(n.cfg.Timings.Answer)
		}
	}
}

// requestDatabaseProbe makes watchDatabase probe at once, without waiting for silence.
func (r *reign) requestDatabaseProbe() { pace.Wake(r.probeNow) }

// probeDatabase tries to reach the database from this node and from the other voters at the same time. ownErr is
// this node's result. othersErr is nil if another voter has succeeded, and successor is then the best of those.
func (n *Node) probeDatabase(ctx context.Context) (successor raft.Server, ownErr, othersErr error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Answer)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() {
		ownErr = n.store.Answers(ctx)
		if ownErr == nil {
			cancel() // the results of the others no longer matter
		}
	})
	successor, othersErr = n.successorWithDatabase(ctx)
	wg.Wait()
	return successor, ownErr, othersErr
}

var errNobodyReaches = errors.New("the database does not respond to any other voter either")

// successorWithDatabase returns the most up-to-date of the other voters to which the database responds.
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

// serversWithDatabase asks the servers to probe the database, and returns those that succeed.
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
