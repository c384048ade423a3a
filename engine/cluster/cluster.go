// Package cluster (internal to the engine, not API) owns this node's part among the others:
// who leads, who may join, how nodes call each other, and whether the database is the
// cluster's. raftsched decides who leads and who votes.
//
// A Cluster is made before the node's scheduler, which needs its Peers and the
// store that Open returns. It starts no goroutine but those of Run.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/link"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/network/port"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// Config of a Cluster. Node, Answer and Logger must be set.
type Config struct {
	// Node is the id of this node.
	Node string
	// Version is the version of this node.
	Version string
	// Peers are the host:port of the nodes that shall form the cluster.
	Peers []string
	// DataDir is where this node's part of the log is; Ephemeral nodes have none.
	DataDir   string
	Ephemeral bool
	// Adopt has the database taken from another cluster that owns it.
	Adopt bool
	// Paused puts the cluster on hold, as soon as the database is known to be this cluster's.
	Paused bool
	// StoreRetention is called at the same point, until it and the hold have succeeded.
	StoreRetention func(context.Context) error
	// Files of the certificate; nil: nodes talk in plaintext.
	Files *port.Files
	// Link is how replicas that find each other talk; nil: this is none.
	Link *link.Link
	// Secret proves to other nodes that this is one; "" if certificates do.
	Secret string
	// Answer is how long another node, or the database, is waited for.
	Answer time.Duration
	// Hint takes what another node has committed, while this one leads.
	Hint func(api.Hint)
	// ProbedBy, if set, is told which node has just probed this one.
	ProbedBy func(node string)
	// Observe takes readings of the database's clock, in microseconds.
	Observe func(micros int64)
	// WriteError returns an error while a lock, or a full or failing disk in Postgres, keeps outcomes from being stored.
	WriteError func() error
	// Stuck says which work of the leader makes no progress; "": none.
	Stuck  func() string
	Logger *slog.Logger
}

// Cluster is this node among the others: it answers for the node, and asks the
// others.
type Cluster struct {
	cfg        Config
	log        *slog.Logger
	node       *raftsched.Current // from Enter on
	pg         *pg.Server         // from Open on
	store      *store.Store       // likewise
	sched      *schedStore
	identity   *port.Identity // nil: plaintext
	peers      *Peers
	address    string // host:port that others know; "": they cannot reach this node
	api        string // URL of this node's API, "" likewise
	leadership leadership
	foreign    foreign
	stray      stray
	bearings   bearings
	abilities  Abilities
	health     health
	refused    logthrottle.Log // nodes that were refused: each tries on and on
}

var _ api.Cluster = (*Cluster)(nil)

// New loads the certificate, if there is one.
func New(cfg Config) (*Cluster, error) {
	c := &Cluster{cfg: cfg, log: cfg.Logger}
	if cfg.Files != nil {
		var err error
		c.identity, err = port.LoadIdentity(cfg.Node, *cfg.Files, c.log)
		if err != nil {
			return nil, err
		}
	}
	c.peers = NewPeers(c.identity, cfg.Secret, c.memberAt)
	if cfg.Link != nil {
		c.peers.use(cfg.Link.Transport())
	}
	c.leadership.init(c)
	c.stray.c = c
	c.abilities.c = c
	c.bearings.init(c)
	c.health.init(c)
	return c, nil
}

// Listens notes the host:port by which others reach this node; "": they cannot.
func (c *Cluster) Listens(address string) {
	c.address = address
	if address != "" {
		c.api = c.peers.scheme + address
	}
}

// Open gives this node its database, and returns what the scheduler needs of it.
func (c *Cluster) Open(server *pg.Server, s *store.Store, limits *rules.Limits) raftsched.Store {
	c.pg, c.store = server, s
	c.foreign.init(c)
	c.sched = &schedStore{
		Store: s, Server: server, rules: limits, observe: c.cfg.Observe, writeError: c.cfg.WriteError,
		foreign: &c.foreign, stray: &c.stray, bearings: &c.bearings, abilities: &c.abilities,
	}
	if c.cfg.Link != nil {
		c.sched.owner = func() uid.Workflow { return c.node.Cluster() }
	}
	return c.sched
}

// Enter gives this node its scheduler, before that starts.
func (c *Cluster) Enter(node *raftsched.Current) {
	c.node = node
	c.pg.Clock.OnStep(func(now time.Time, back bool) {
		if back {
			node.ClockBack(now.UnixMicro())
		}
		c.bearings.observe(now.UnixMicro())
	})
}

// Run follows who leads, whether this node has the leader's database, that
// database's clock, the members' abilities and the leader's login, until ctx ends.
func (c *Cluster) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { c.leadership.run(ctx) })
	wg.Go(func() { c.bearings.run(ctx) })
	wg.Go(func() { c.abilities.run(ctx) })
	wg.Go(func() { c.watchLogin(ctx) })
	if c.cfg.Link == nil { // else the database is where they have found each other
		wg.Go(func() { c.stray.run(ctx) })
	}
	wg.Wait()
}

// Close lets go of the connections to other nodes.
func (c *Cluster) Close() {
	c.health.close()
	c.peers.Close()
}

// Identity is this node's certificate; nil: it has none.
func (c *Cluster) Identity() *port.Identity { return c.identity }

// PortConfig returns the configuration of the port that the API and Raft share.
func (c *Cluster) PortConfig() port.Config {
	return port.Config{Node: c.cfg.Node, Identity: c.identity, Secret: c.cfg.Secret, AllowUnproven: c.abilities.allowUnproven, Logger: c.log}
}

// Peers is the way to the other nodes.
func (c *Cluster) Peers() *Peers { return c.peers }

// Address is the host:port by which others reach this node; "": they cannot.
func (c *Cluster) Address() string { return c.address }

// API is the URL of this node's API, "" likewise.
func (c *Cluster) API() string { return c.api }

// Leadership knows who leads.
func (c *Cluster) Leadership() api.Leadership { return &c.leadership }

// Led reports whether some node leads.
func (c *Cluster) Led() bool { return c.leadership.known() }

// Refused gets the first reason for which this node may not take its database
// over.
func (c *Cluster) Refused() <-chan error { return c.foreign.found }

// Guard refuses the calls that another database than the cluster's would answer.
func (c *Cluster) Guard() connect.Interceptor { return &c.stray }

// Ping answers nil when the cluster's database can be reached.
func (c *Cluster) Ping(ctx context.Context) error { return c.stray.ping(ctx) }

// Reign is the one under which this node may write, if it leads.
func (c *Cluster) Reign() (model.Reign, bool) {
	epoch, leading := c.node.Leader()
	r := c.sched.reign.Load()
	if !leading || r == nil || r.Epoch != epoch {
		return model.Reign{}, false
	}
	return *r, true
}

// memberAt tells which member is known to be at an address.
func (c *Cluster) memberAt(addr string) (id string, known bool) {
	for _, m := range c.node.Status().Members {
		if m.RaftAddr == addr || addrOf(m.APIAddr) == addr {
			return m.ID, true
		}
	}
	return "", false
}

// Joinable reports whether others may reach this node's Raft.
func (c *Cluster) Joinable() bool { return c.address != "" && !c.cfg.Ephemeral && c.cfg.Link == nil }

// way is the URL under which this node calls a member, whose API everybody may call
// at another one.
func (c *Cluster) way(member, api string) string {
	if c.cfg.Link != nil {
		return link.URL(member)
	}
	return api
}

// Alone reports whether this node is a cluster by itself, so far as it knows.
func (c *Cluster) Alone() bool {
	return len(c.cfg.Peers) == 0 && len(c.node.Status().Members) <= 1
}

// Within refuses to run a member that the others cannot reach.
func (c *Cluster) Within() error {
	members := c.node.Status().Members
	if len(members) < 2 || c.Joinable() || c.cfg.Link != nil {
		return nil
	}
	ids := make([]string, len(members))
	for i, m := range members {
		ids[i] = m.ID
	}
	return fmt.Errorf("data directory %s belongs to a member of the cluster of %q, but those nodes cannot reach this one; set Listen, and also Advertise if Listen is a wildcard address", c.cfg.DataDir, ids)
}

// Here implements api.Cluster.
func (c *Cluster) Here() *heddlev1.ClusterServiceStatusResponse {
	s := c.node.Status()
	out := &heddlev1.ClusterServiceStatusResponse{
		Node: s.Node, State: s.State, Leader: s.Leader.ID, LeaderApi: s.Leader.APIAddr, Term: s.Term, Epoch: s.Epoch,
		LastIndex: s.LastIndex, CommitIndex: s.CommitIndex, AppliedIndex: s.AppliedIndex, SnapshotIndex: s.SnapshotIndex,
		Leases: int64(s.Leases), Sessions: int64(s.Sessions), Elections: int64(s.Elections), Terms: int64(s.Terms),
		Dispatching: s.Dispatching, CheckedIndex: s.CheckedIndex, StateHash: stateHash(s), Trouble: c.Trouble(s),
		Quorum: int32(s.Quorum), Features: s.Features, Discover: c.cfg.Link != nil, Stalled: c.stalled(s), OnHold: c.node.IsOnHold(),
	}
	out.Moved, _ = c.Moved()
	if s.Cluster != (uid.Workflow{}) {
		out.ClusterId = s.Cluster.String()
	}
	for _, m := range s.Members {
		one := memberOut(m.Member)
		one.Leader, one.MatchIndex, one.Suffrage = m.Leader, m.Match, heddlev1.Suffrage_SUFFRAGE_NONVOTER
		if m.Voter {
			one.Suffrage = heddlev1.Suffrage_SUFFRAGE_VOTER
		}
		if !m.StartedAt.IsZero() {
			one.StartedAt, one.Lonely = timestamppb.New(m.StartedAt), m.Lonely
		}
		if m.LastContact >= 0 {
			one.LastContact = durationpb.New(m.LastContact)
		}
		if m.ID == s.Node {
			saysOfItself(one, out)
		}
		out.Members = append(out.Members, one)
	}
	return out
}

func stateHash(s raftsched.Status) string {
	if s.CheckedIndex == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", s.StateHash)
}

// Remove implements api.Cluster.
func (c *Cluster) Remove(ctx context.Context, id string) error {
	err := c.node.Remove(ctx, id)
	if err == nil {
		c.note(ctx, "remove member", id)
	}
	return steered(err)
}

// Transfer implements api.Cluster.
func (c *Cluster) Transfer(ctx context.Context, to string) (string, error) {
	leader, err := c.node.Transfer(ctx, to)
	if err == nil {
		c.note(ctx, "transfer", leader)
	}
	return leader, steered(err)
}

// steered gives the scheduler's refusals the names that the API branches on.
func steered(err error) error {
	switch {
	case errors.Is(err, raftsched.ErrNoMember):
		return fmt.Errorf("%w: %w", model.ErrNotFound, err)
	case err == nil, errors.Is(err, raftsched.ErrNotLeader), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return err
	}
	return fmt.Errorf("%w: %w", model.ErrRefused, err)
}

// Adopt implements api.Cluster.
func (c *Cluster) Adopt(ctx context.Context, owner string) error {
	id, err := clusterID(owner)
	if err != nil {
		return fmt.Errorf("%w: owner: %w", model.ErrInvalid, err)
	}
	switch own := c.node.Cluster(); {
	case own == (uid.Workflow{}):
		return fmt.Errorf("%w: this node does not belong to a cluster yet; wait until it does", model.ErrRefused)
	case own == id:
		return fmt.Errorf("%w: %s is the id of this cluster; give the id of the cluster that owned the database before", model.ErrRefused, owner)
	}
	done, err := c.store.Disown(ctx, id, !c.cfg.Ephemeral)
	if err != nil {
		return err
	}
	if !done {
		return fmt.Errorf("%w: the database does not belong to cluster %s", model.ErrRefused, owner)
	}
	c.log.Warn("database taken over from another cluster", "owner", owner)
	c.note(ctx, "adopt", owner)
	return nil
}

// Meet implements api.Cluster.
func (c *Cluster) Meet(req *heddlev1.PeerServiceMeetRequest) (*heddlev1.PeerServiceMeetResponse, error) {
	if err := c.reachable(); err != nil {
		return nil, err
	}
	from, err := introductionIn(req.GetFrom())
	if err != nil {
		return nil, fmt.Errorf("%w: from: %w", model.ErrInvalid, err)
	}
	return introductionOut(c.node.Meet(from, req.GetFounding())), nil
}

// Join implements api.Cluster. A node that does not lead passes the request on
// once.
func (c *Cluster) Join(ctx context.Context, req *heddlev1.PeerServiceJoinRequest) (string, error) {
	if err := c.reachable(); err != nil {
		return "", err
	}
	id, err := clusterID(req.GetClusterId())
	if err != nil {
		return "", fmt.Errorf("%w: cluster_id: %w", model.ErrInvalid, err)
	}
	if by := req.GetPassedOnBy(); by != "" && !c.isMember(by) {
		return "", connect.NewError(connect.CodePermissionDenied, fmt.Errorf("%q forwarded this call, but is not a member of the cluster", by))
	}
	joined, err := c.node.Join(ctx, raftsched.JoinRequest{Member: memberIn(req.GetMember()), Cluster: id})
	if err == nil {
		return joined.String(), nil
	}
	if refusal := refusalOut(err); refusal != nil {
		if c.refused.News(req.GetMember().GetId() + " " + err.Error()) {
			c.log.Warn("node refused", "node", req.GetMember().GetId(), "address", req.GetMember().GetAddress(), "reason", err)
		}
		return "", refusal
	}
	leader, known := c.node.LeaderHint()
	if errors.Is(err, raftsched.ErrNotLeader) && !known {
		err = fmt.Errorf("node %q does not know the leader right now; a majority of the voters must be running and able to reach each other: %w", c.cfg.Node, err)
	}
	if !errors.Is(err, raftsched.ErrNotLeader) || req.GetPassedOnBy() != "" || !known || leader.ID == c.cfg.Node {
		return "", connect.NewError(connect.CodeUnavailable, err) // it may be tried again, here or elsewhere
	}
	req.PassedOnBy = c.cfg.Node
	text, err := c.peers.join(ctx, leader.APIAddr, req)
	if refusal := refusalOut(err); refusal != nil {
		return "", refusal
	}
	return text, err
}

// Reach implements api.Cluster. The database of somebody else is none. A leader chooses its successor by this call, so
// it also fails if this node cannot write its log.
func (c *Cluster) Reach(ctx context.Context) error {
	if err := c.node.DiskError(); err != nil {
		return err
	}
	if err := c.pg.Answers(ctx); err != nil {
		return err
	}
	if trouble := c.pg.Trouble(); trouble != "" {
		return errors.New(trouble)
	}
	return c.stray.heir(ctx)
}

// reached tells whether another member reaches a database that this cluster may
// have.
func (c *Cluster) reached(ctx context.Context) bool {
	if c.cfg.Link != nil {
		return false // they have the same one
	}
	for _, m := range c.node.Status().Members {
		if m.ID == c.cfg.Node {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, c.cfg.Answer)
		err := c.peers.Reaches(ctx, m.RaftAddr)
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}

func (c *Cluster) isMember(id string) bool {
	for _, m := range c.node.Status().Members {
		if m.ID == id {
			return true
		}
	}
	return false
}

// reachable refuses other nodes when they could not talk to this one's Raft.
func (c *Cluster) reachable() error {
	if c.Joinable() {
		return nil
	}
	what := fmt.Sprintf("node %q has no address that other nodes can call: start it with --advertise", c.cfg.Node)
	switch {
	case c.cfg.Link != nil:
		what = fmt.Sprintf("engine %q runs in discovery mode; start this engine with --discover too", c.cfg.Node)
	case c.cfg.Ephemeral:
		what = fmt.Sprintf("node %q is ephemeral, so other nodes cannot join it: start it with --data-dir", c.cfg.Node)
	}
	return fmt.Errorf("%w: %s", model.ErrRefused, what)
}

// Hint implements api.Cluster.
func (c *Cluster) Hint(hint api.Hint) { c.cfg.Hint(hint) }

// clusterID reads the id of a cluster; "" is zero.
func clusterID(text string) (uid.Workflow, error) {
	if text == "" {
		return uid.Workflow{}, nil
	}
	id, err := uuid.Parse(text)
	if err != nil {
		return uid.Workflow{}, fmt.Errorf("%q is not a cluster id: %w", text, err)
	}
	return uid.Workflow(id), nil
}

// note puts into the audit what somebody has done to the cluster. It is done:
// where the database is away, the log has to do.
func (c *Cluster) note(ctx context.Context, action, about string) {
	author := access.From(ctx).Name
	c.log.Info("cluster changed by hand", "action", action, "about", about, "author", author)
	if err := c.store.Audit(ctx, action, about); err != nil {
		c.log.Warn("audit entry not written", "action", action, "about", about, "author", author, "error", err)
	}
}
