package raftsched

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// silenceLook is the time between two looks at whether the database is silent.
const silenceLook = 100 * time.Millisecond

var errSilentDatabase = errors.New("the database does not answer this node")

// watchDatabase ends the reign when the database answers another voter and not
// this node. Silence alone, or reads that fail, say little: a statement may be
// slow, a connection dead. So the database is asked over a new connection, and
// the others ask it for themselves. If it answers nobody, there is nothing to be
// gained by another leader.
func (r *reign) watchDatabase() {
	n := r.n
	look := time.NewTicker(silenceLook)
	defer look.Stop()
	alone := false // nobody else reaches it either, and it was said
	for {
		select {
		case <-look.C:
			if !alone && n.store.Silence() < n.cfg.Timings.Silence {
				continue
			}
		case <-r.doubted:
		case <-r.ctx.Done():
			return
		}
		heir, own, others := n.elsewhere(r.ctx)
		switch {
		case r.ctx.Err() != nil:
			return
		case own == nil:
			if alone {
				n.troubled(nil)
			}
			alone = false
		case others == nil:
			r.end(fmt.Errorf("%w, and answers %q: %w", errSilentDatabase, heir.ID, own))
			return
		default:
			err := fmt.Errorf("%w: %w; %w", errSilentDatabase, own, others)
			n.troubled(err)
			if !alone {
				n.cfg.Logger.Warn("database is silent", "epoch", r.epoch.Load(), "error", err)
			}
			alone = true
			r.wait(n.cfg.Timings.Answer)
		}
	}
}

// doubt has the watch ask now.
func (r *reign) doubt() {
	select {
	case r.doubted <- struct{}{}:
	default:
	}
}

// elsewhere asks the database for an answer, here and on the other voters at
// once. others is nil if one of them has got it: heir.
func (n *Node) elsewhere(ctx context.Context) (heir raft.Server, own, others error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Answer)
	defer cancel()
	var asking sync.WaitGroup
	asking.Go(func() {
		own = n.store.Answers(ctx)
		if own == nil {
			cancel() // then it does not matter
		}
	})
	heir, others = n.heir(ctx)
	asking.Wait()
	return heir, own, others
}

var errNobodyReaches = errors.New("it does not answer any other voter either")

// heir is the voter that shall lead: the furthest of those that the database
// answers now.
func (n *Node) heir(ctx context.Context) (raft.Server, error) {
	others, err := n.candidates("")
	if err != nil {
		return raft.Server{}, err
	}
	others = n.reaching(ctx, others)
	if len(others) == 0 {
		return raft.Server{}, errNobodyReaches
	}
	return n.furthest(others), nil
}

// reaching are those of the servers that the database answers now.
func (n *Node) reaching(ctx context.Context, servers []raft.Server) (reach []raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Answer)
	defer cancel()
	answers := make([]error, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() {
			answers[i] = n.cfg.Peers.Reaches(ctx, n.moves.Of(string(s.ID), string(s.Address)))
		})
	}
	asking.Wait()
	for i, s := range servers {
		if answers[i] == nil {
			reach = append(reach, s)
		}
	}
	return reach
}
