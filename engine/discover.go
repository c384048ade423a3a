package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/link"
	"github.com/heddle-io/heddle/engine/seat"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/network/loopback"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// sharedVoterID is the Raft id of every replica. They take turns on one log, whose only voter must stay the
	// same whoever leads.
	sharedVoterID = "engine"
	// soleVoterTimeout replaces Raft's timeouts on a node that nobody can join. It has no other voters to wait
	// for, and so elects itself at once.
	soleVoterTimeout = 10 * time.Millisecond
	// replicaConnIdleTime is how long a replica that does not lead keeps an idle connection to Postgres. It is
	// short because there may be fifty replicas.
	replicaConnIdleTime = 4 * time.Second
	// startLeaderWait is how long the start of a replica waits for a leader.
	startLeaderWait = 2 * time.Second
)

// discovery has the parts that an engine only needs with Config.Discover.
type discovery struct {
	link            *link.Link   // authenticates the connections between replicas
	replicaListener net.Listener // where other replicas call
	seat            *seat.Seat
}

// replicaName returns a name for this start of a replica. It consists of id, or of the host's name if id is the
// default, and a random suffix.
func replicaName(id string) string {
	if id == DefaultConfig().NodeID {
		host, _ := os.Hostname() // if this fails, host is empty and id is used
		id = cmp.Or(host, id)
	}
	plain := strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') || r == '-' {
			return r
		}
		return '-'
	}, strings.ToLower(id))
	return strings.Trim(plain[:min(len(plain), 80)], "-") + "-" + strings.ToLower(rand.Text()[:5])
}

// listenForReplicas opens the port on which other replicas call this one.
func (e *Engine) listenForReplicas() error {
	l, err := net.Listen("tcp", cmp.Or(e.cfg.DiscoverListen, ":0"))
	if err != nil {
		return fmt.Errorf("listen for other engines: %w", err)
	}
	e.replicaListener = l
	return nil
}

// replicaAddresses returns the addresses of this replica, in the order in which the others try them.
func (e *Engine) replicaAddresses() []string {
	own := link.Addresses(e.replicaListener.Addr())
	if a := e.cfg.DiscoverAdvertise; a != "" {
		return append([]string{a}, slices.DeleteFunc(own, func(o string) bool { return o == a })...)
	}
	return own
}

// openSeat registers this replica in the database, and begins to serve the calls of the others. Without Discover,
// it only keeps an ephemeral engine from taking over a database on which replicas run.
func (e *Engine) openSeat(ctx context.Context) error {
	if !e.cfg.Discover {
		if e.cfg.Ephemeral {
			return seat.Free(ctx, e.pg)
		}
		return nil
	}
	features := e.cfg.features
	if features == nil {
		features = fsm.Features()
	}
	// Other replicas pass this URL on to their callers, so it is left out if only this machine can reach it.
	apiURL := e.cluster.API()
	if host, _, err := splitAddr(e.cluster.Address()); err != nil || loopback.IsHost(host) {
		apiURL = ""
	}
	var err error
	e.seat, err = seat.Open(ctx, seat.Config{
		Server: e.pg, Reign: e.leadFromSeat, Reaches: e.cluster.Answers, Logger: e.log,
		Workers: func() bool { return e.node.SessionCount() > 0 }, Called: e.server.hasRecentWorkerCalls,
		Self: seat.Replica{
			Name: e.cfg.NodeID, Version: e.cfg.Version, API: apiURL, Features: features,
			Addresses: e.replicaAddresses(), Key: e.link.Key(),
		},
		Changed: func() { e.node.Moved() },
	})
	if err != nil {
		return err
	}
	e.link.Replicas = e.seat
	if err := e.claimDatabase(ctx); err != nil {
		return err
	}
	e.server.serveAPI(e.link.Listener(e.replicaListener), withoutTLSState(&e.server), access.OfReplicas)
	return nil
}

// withoutTLSState hides from the API that replicas call over TLS. The API would otherwise demand a certificate
// that the CA has signed, but replicas know each other by their keys.
func withoutTLSState(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = nil
		next.ServeHTTP(w, r)
	})
}

// claimDatabase returns an error if the database belongs to a configured cluster. With Config.Adopt, it takes the
// database from that cluster instead.
func (e *Engine) claimDatabase(ctx context.Context) error {
	owner, _, err := e.store.Owner(ctx)
	own := e.seat.Cluster()
	if err != nil || owner == (uid.Workflow{}) || owner == own {
		return err
	}
	if !e.cfg.Adopt {
		return fmt.Errorf("%w; if this database is a copy, or if you have stopped that cluster permanently, "+
			"start once with Adopt; if jobs may have been running in that cluster, they run again after \"heddle cluster resume\"",
			&takeover.ForeignError{Owner: owner, Cluster: own})
	}
	const mayHold = true
	disowned, err := e.store.Disown(ctx, owner, mayHold)
	if err == nil && disowned {
		e.log.Warn("database taken over from another cluster", "owner", owner.String())
	}
	return err
}

// otherReplicas returns the scheduler's source of knowledge about the other replicas, or nil without Discover.
func (e *Engine) otherReplicas() raftsched.Others {
	if e.seat == nil {
		return nil
	}
	return e.seat
}

// adjustForReplica changes the scheduler's configuration for a replica, which has no network for Raft and no data
// directory. leadFromSeat adds the shared log once the replica leads.
func (e *Engine) adjustForReplica(c *raftsched.Config) {
	c.ID = sharedVoterID
	c.Dir = ""
	c.Ephemeral = true
	c.Network = nil
	c.Peers = nil
	// The ids of sessions derive from the cluster id, so each term of the seat gets a new one. After a failover of
	// Postgres, the log may lack the last sessions of the previous term, and their ids must not be used again.
	c.Cluster = uid.Workflow(uuid.New())
	c.Agree = e.seat.Agree
	c.Reachability = e.seat.Reachability
	c.UnpacedSingleGrants = true // in Postgres, such an entry is one small row
}

// leadFromSeat is called while this replica has the seat. It runs a scheduler node over the shared log until ctx
// ends or the node fails, and then replaces it with one that is not started.
func (e *Engine) leadFromSeat(ctx context.Context, sharedLog *raftsched.Disk) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := e.nodeConfig()
	c.Ephemeral = false
	c.Disk = sharedLog
	c.Fatal = fail
	n, err := e.newNode(c)
	if err != nil {
		return errors.Join(err, sharedLog.Close())
	}
	e.node.Replace(n)
	if err := n.Start(context.WithoutCancel(ctx)); err != nil {
		fail(err)
	}
	<-ctx.Done()
	err = n.Stop(context.WithoutCancel(ctx))
	if next, newErr := e.newNode(e.nodeConfig()); newErr == nil { // this cannot fail, since the start made one with the same configuration
		e.node.Replace(next)
	}
	return errors.Join(context.Cause(ctx), err)
}

// waitBrieflyForLeader returns when a leader is known, or after startLeaderWait. It is no error if there is none
// by then, because calls wait for a leader too.
func (e *Engine) waitBrieflyForLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startLeaderWait)
	defer cancel()
	for !e.cluster.Led() {
		_, changed := e.cluster.Leadership().Leader()
		if e.cluster.Led() {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// leaveSeat lets another replica lead, if there is one.
func (e *Engine) leaveSeat(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if err := e.seat.Leave(ctx); err != nil {
		e.log.Warn("leadership not handed over", "error", err)
	}
}
