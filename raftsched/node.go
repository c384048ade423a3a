package raftsched

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
	"github.com/heddle-io/heddle/raftsched/internal/disk"
	"github.com/heddle-io/heddle/raftsched/internal/transport"
)

// Node is one engine's part of the scheduler. Its methods may be called from any goroutine, even before Start and
// after Stop.
type Node struct {
	cfg   Config
	store Store
	sink  Sink

	disk           *disk.Disk
	raft           *raft.Raft
	closeTransport func() error
	state          replicatedState
	bondStore      *bondStore
	contacts       transport.Contacts // when each member last responded to this leader, and what it has stored
	movedAddrs     transport.Moves    // members' new addresses that Raft's configuration does not have yet

	stopGoroutines context.CancelFunc // ends the goroutines of Start
	leadershipDone chan struct{}      // closed when watchLeadership has returned
	background     sync.WaitGroup     // waits for the other goroutines

	reign            atomic.Pointer[reign] // nil if there is none
	handovers        chan handoverRequest  // Transfer sends, and watchLeadership receives
	memberChangeLock chan struct{}         // holds a token while members are being changed

	health    logHealth
	trouble   troubleState
	changes   changeNotifier
	elections atomic.Uint64 // for Status.Elections
	terms     atomic.Uint64 // for Status.Terms

	failOnce     sync.Once
	failed       chan struct{}      // closed by fail
	started      chan struct{}      // closed when Start has set raft, or failed
	shutdownRaft func() raft.Future // may be called more than once
	stopOnce     sync.Once
	stopErr      error

	// Tests replace these, to inject faults.
	openDisk func(Config) (*disk.Disk, error)
	leaderCh func(*raft.Raft) <-chan bool
}

// reignCounter numbers the reigns of all nodes in this process. A Mark contains the number of its reign, so no
// other reign can mistake it for one of its own.
var reignCounter atomic.Uint64

// New checks the configuration and returns a node. The node does nothing before Start.
func New(cfg Config, store Store, sink Sink) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("scheduler configuration: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Features == nil {
		cfg.Features = fsm.Features()
	}
	n := &Node{
		cfg: cfg, store: store, sink: sink, openDisk: openDisk, leaderCh: (*raft.Raft).LeaderCh,
		leadershipDone: make(chan struct{}), failed: make(chan struct{}), started: make(chan struct{}),
		handovers: make(chan handoverRequest), memberChangeLock: make(chan struct{}, 1),
	}
	n.state.fsm = fsm.NewUnderstanding(cfg.Features)
	n.state.onHalt = func(err error) { n.fail(fmt.Errorf("replicated state: %w", err)) }
	n.state.onMembersChanged = n.onMembersChanged
	return n, nil
}

// Start opens the log and joins the cluster. It returns before there is a
// leader. ctx bounds the start only. It must be called once at most.
func (n *Node) Start(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	defer close(n.started)
	d, err := n.openDisk(n.cfg)
	if err != nil {
		return err
	}
	n.bondStore, err = openBondStore(d.Stable)
	if err != nil {
		return errors.Join(err, d.Close())
	}
	addr, raftTransport, closeTransport := transport.Open(transport.Config{
		ID: n.cfg.ID, Address: n.cfg.address(), Network: n.cfg.Network, Heartbeat: n.cfg.Timings.Heartbeat, Logger: n.cfg.Logger,
		Cluster: func() uid.Workflow { return n.bondStore.get().cluster }, Moves: &n.movedAddrs, Heard: &n.contacts,
	})
	r, err := openRaft(n.cfg, &n.state, d, n.bondStore, addr, raftTransport, n.diskWatch())
	if err != nil {
		return errors.Join(err, n.state.fsm.Halted(), closeTransport(), d.Close())
	}
	n.state.running.Store(true)
	n.disk = d
	n.raft = r
	n.closeTransport = closeTransport
	n.shutdownRaft = sync.OnceValue(r.Shutdown)
	const blocking = false
	r.RegisterObserver(raft.NewObserver(nil, blocking, n.observeRaft))
	runCtx, stop := context.WithCancel(context.Background())
	n.stopGoroutines = stop
	if n.cfg.Network != nil {
		n.background.Go(func() { n.maintainMembership(runCtx) })
	}
	if prober, ok := n.cfg.Peers.(Prober); ok {
		watch := &reachWatch{node: n, prober: prober}
		n.background.Go(func() { watch.run(runCtx) })
	}
	n.background.Go(n.watchDisk)
	go func() {
		defer close(n.leadershipDone)
		n.watchLeadership(runCtx)
	}()
	return nil
}

// Stop ends the reign, waits for the engine's work, hands the leadership to
// another voter, and closes the log and the Network. The node stays a member;
// its leases stay valid. It cannot be started again. When ctx ends first, Stop
// returns its error and goes on in the background.
func (n *Node) Stop(ctx context.Context) error {
	if n.raft == nil {
		return nil
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		n.stopOnce.Do(func() {
			n.handOverBeforeStop(ctx)
			n.stopGoroutines()
			<-n.leadershipDone
			n.background.Wait()
			n.stopErr = errors.Join(n.shutdownRaft().Error(), n.closeTransport(), n.disk.Close())
		})
	}()
	select {
	case <-closed:
		return n.stopErr
	case <-ctx.Done():
		return ctx.Err()
	}
}

var (
	errStopped   = errors.New("node stops")
	errDeposed   = errors.New("leadership lost")
	errHandsOver = errors.New("leadership is being transferred")
)

// watchLeadership runs a reign whenever Raft makes this node the leader, until ctx ends. One reign ends entirely
// before the next one begins. If Raft sends true twice in a row, the leadership was lost and regained in between,
// so that too ends the reign.
func (n *Node) watchLeadership(ctx context.Context) {
	changes := n.leaderCh(n.raft)
	leading := false
	failures := 0 // reigns in a row that have ended although this node still led
	defer n.contacts.End()
	for {
		if !leading {
			n.contacts.End()
			select {
			case leading = <-changes:
			case <-n.failed:
				<-ctx.Done()
				return
			case <-ctx.Done():
				return
			}
			continue
		}
		r := n.newReign(ctx)
		if failures > 0 {
			r.delayAfterFailure = backoff(failures, 20*time.Millisecond, 2*time.Second)
		}
		ended := make(chan error, 1)
		go func() { ended <- r.run() }()
		var err error
		var handover *handoverRequest
		select {
		case leading = <-changes:
			r.end(errDeposed)
			err = <-ended
		case <-n.failed:
			r.end(errStopped)
			<-ended
			leading = false
			continue
		case <-ctx.Done():
			r.end(errStopped)
			<-ended
			return
		case h := <-n.handovers:
			handover = &h
			r.end(errHandsOver)
			err = <-ended
		case err = <-ended:
		}
		n.cfg.Logger.Info("leadership ended", "epoch", r.epoch.Load(), "reason", err)
		if handover != nil {
			leading = n.serveHandover(ctx, *handover, changes)
			continue
		}
		if r.dispatched {
			failures = 0
		}
		if leading {
			failures++
			n.setLeadTrouble(fmt.Errorf("this node is the leader but cannot dispatch jobs: %w", err))
			n.handOverAfterFailure(ctx) // another node may reach what this one does not
			leading = n.stillLeads(ctx, changes)
		}
	}
}

// stillLeads waits a moment after a failed reign, and reports whether this node is still the leader. The reign may
// have failed because the leadership was lost, which Raft announces a little later.
func (n *Node) stillLeads(ctx context.Context, changes <-chan bool) bool {
	pause := time.NewTimer(backoff(1, 20*time.Millisecond, 20*time.Millisecond))
	defer pause.Stop()
	select {
	case leading := <-changes:
		return leading
	case <-pause.C:
		return n.raft.State() == raft.Leader
	case <-n.failed:
	case <-ctx.Done():
	}
	return false
}

// backoff returns the pause after a number of failures in a row. It doubles from first up to limit, and is then
// cut by up to a half at random.
func backoff(failures int, first, limit time.Duration) time.Duration {
	d := first << min(failures-1, 16)
	d = min(d, limit)
	return d/2 + mrand.N(d/2+1)
}

// Ready reports whether this node leads and dispatches.
func (n *Node) Ready() bool {
	_, leading := n.Leader()
	return leading
}

// Leader returns the epoch of this node's reign, or 0 if there is none. leading is true once the takeover is
// complete; reports may then be written under that epoch.
func (n *Node) Leader() (epoch uint64, leading bool) {
	r := n.reign.Load()
	if r == nil {
		return 0, false
	}
	return r.epoch.Load(), r.ready.Load()
}

// Fenced ends the current reign if it has the given epoch. Call it when a transaction has failed with ErrFenced.
// If the node still leads, it begins a reign with a new epoch.
func (n *Node) Fenced(epoch uint64) {
	if r := n.reign.Load(); r != nil && r.epoch.Load() == epoch {
		r.end(ErrFenced)
	}
}

// Cluster returns the id of the cluster. It is zero before the first leader.
func (n *Node) Cluster() (id uid.Workflow) {
	n.state.read(func(s *fsm.State) { id = s.Cluster() })
	return id
}

// firstClusterID returns the id for a cluster that this node forms.
func firstClusterID(cfg Config) uid.Workflow {
	if cfg.Cluster != (uid.Workflow{}) {
		return cfg.Cluster
	}
	return newClusterID()
}

// newClusterID draws a cluster id: random, in the form of a UUIDv4.
func newClusterID() (id uid.Workflow) {
	_, _ = rand.Read(id[:]) // never fails
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}
