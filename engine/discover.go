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
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// sharedVoterID is the id under which every replica votes in the log: it is the same log,
	// with one voter, whoever leads.
	sharedVoterID = "engine"
	// soleVoterTimeout is how long a node waits for other voters that nobody can join. There are none.
	soleVoterTimeout = 10 * time.Millisecond
	// replicaConnIdleTime is how long a replica that does not lead keeps connections to Postgres
	// that it does not need. There may be fifty of them.
	replicaConnIdleTime = 4 * time.Second
	// startLeaderWait bounds how long a start waits for a leader.
	startLeaderWait = 2 * time.Second
)

// discovery is what an engine has that finds others in its database.
type discovery struct {
	link            *link.Link
	replicaListener net.Listener // where other replicas call
	seat            *seat.Seat
}

// replicaName is new for each start. It begins with the host's name, unless the
// program has one for it.
func replicaName(id string) string {
	if id == DefaultConfig().NodeID {
		host, _ := os.Hostname() // "": as below
		id = cmp.Or(host, id)
	}
	plain := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '-' {
			return r
		}
		return '-'
	}, strings.ToLower(id))
	return strings.Trim(plain[:min(len(plain), 80)], "-") + "-" + strings.ToLower(rand.Text()[:5])
}

// listenForReplicas takes the port on which other replicas call this one.
func (e *Engine) listenForReplicas() error {
	l, err := net.Listen("tcp", cmp.Or(e.cfg.DiscoverListen, ":0"))
	if err != nil {
		return fmt.Errorf("listen for other engines: %w", err)
	}
	e.replicaListener = l
	return nil
}

// replicaAddresses are those at which other replicas try to reach this one, in order.
func (e *Engine) replicaAddresses() []string {
	own := link.Addresses(e.replicaListener.Addr())
	if a := e.cfg.DiscoverAdvertise; a != "" {
		return append([]string{a}, slices.DeleteFunc(own, func(o string) bool { return o == a })...)
	}
	return own
}

// openSeat tells the other replicas of this one. Without Discover, it only sees to it
// that they are left alone.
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
	// Callers of other engines are told of this one's API, unless that is for this
	// machine only.
	apiURL := e.cluster.API()
	if host, _, err := splitAddr(e.cluster.Address()); err != nil || loopback(host) {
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

// withoutTLSState hides from the API that replicas call by TLS: it would ask for certificates
// that a CA has signed.
func withoutTLSState(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = nil
		next.ServeHTTP(w, r)
	})
}

// claimDatabase refuses a database that belongs to a configured cluster, or takes it.
func (e *Engine) claimDatabase(ctx context.Context) error {
	owner, _, err := e.store.Owner(ctx)
	own := e.seat.Cluster()
	if err != nil || owner == (uid.Workflow{}) || owner == own {
		return err
	}
	if !e.cfg.Adopt {
		return fmt.Errorf("%w; if this database is a copy, or if you have stopped that cluster for good, start once with Adopt: jobs that were running there then run again",
			&takeover.ForeignError{Owner: owner, Cluster: own})
	}
	disowned, err := e.store.Disown(ctx, owner)
	if err == nil && disowned {
		e.log.Warn("database taken over from another cluster", "owner", owner.String())
	}
	return err
}

// otherReplicas are the replicas beside this one, if it looks for any.
func (e *Engine) otherReplicas() raftsched.Others {
	if e.seat == nil {
		return nil
	}
	return e.seat
}

// adjustForReplica is that of a node whose log others have written before, and will go
// on with.
func (e *Engine) adjustForReplica(c *raftsched.Config) {
	c.ID, c.Dir, c.Ephemeral = sharedVoterID, "", true
	c.Network, c.Peers = nil, nil
	// Each term numbers its sessions anew: a server that was promoted may not know the
	// last ones of the term before.
	c.Cluster = uid.Workflow(uuid.New())
	// Workers in other replicas go on when the leader ends.
	c.DeadProcess = nil
	c.Agree = e.seat.Agree
}

// leadFromSeat leads over the replicas' log until ctx ends or it fails.
func (e *Engine) leadFromSeat(ctx context.Context, sharedLog *raftsched.Disk) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := e.nodeConfig()
	c.Ephemeral, c.Disk, c.Fatal = false, sharedLog, fail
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
	if next, newErr := e.newNode(e.nodeConfig()); newErr == nil { // as the first one was made
		e.node.Replace(next)
	}
	return errors.Join(context.Cause(ctx), err)
}

// waitBrieflyForLeader gives a start the time in which a leader is found as a rule. Calls wait
// for one, too.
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
