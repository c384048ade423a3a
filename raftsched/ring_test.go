package raftsched

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
	"github.com/heddle-io/heddle/raftsched/internal/disk"
)

var (
	ringSeed   = flag.Uint64("ring.seed", 0, "seed of the ring's faults; 0: by the clock")
	ringFaults = flag.Int("ring.faults", 0, "faults of each ring; 0: by the size of the round")
	ringLog    = flag.Bool("ring.log", false, "log what the ring does")
)

// ring has nodes, workers and a database in one bubble, and breaks what is
// between them.
type ring struct {
	t     *testing.T
	seed  uint64
	away  distance
	net   *simnet
	town  *town
	db    *database
	nodes []*ringNode
	begun time.Time

	oracle  *ringOracle
	workers []*ringWorker
	over    chan struct{} // closed when the workers shall end
	calm    atomic.Bool   // no messages are lost any more
	settled bool          // all has come to rest: no lease is left
	wg      sync.WaitGroup

	mu     sync.Mutex
	rand   *rand.Rand
	jobs   int32
	faults int
}

// ringNode is a node through all its lives.
type ringNode struct {
	r     *ring
	id    string
	addr  string
	peers []string
	// expect, unless 0, is another number of nodes than of its peers.
	expect int
	shelf  *shelf

	mu      sync.Mutex
	node    *Node
	process *process
	lives   int
}

func newRing(t *testing.T, size int, seed uint64) *ring { return newRingOver(t, size, seed, near) }

func newRingOver(t *testing.T, size int, seed uint64, away distance) *ring {
	r := &ring{
		t: t, seed: seed, away: away, net: newSimnet(away.way), town: newTown(), db: newDatabase(), over: make(chan struct{}), begun: time.Now(),
		rand: rand.New(rand.NewPCG(seed, uint64(size))),
	}
	r.oracle = newRingOracle(r)
	r.town.delay = away.call
	r.town.cut = func(from, to string) bool { return r.net.isCut(from, to) || r.net.isCut(to, from) }
	r.town.dropped = func(from, to string) bool { return r.net.rule(from, to) == dropAll }
	var addrs []string
	for i := range size {
		addrs = append(addrs, fmt.Sprintf("n%d:1", i+1))
	}
	for i, addr := range addrs {
		n := &ringNode{r: r, id: fmt.Sprint("n", i+1), addr: addr, peers: addrs, shelf: newShelf()}
		r.nodes = append(r.nodes, n)
		n.start()
	}
	return r
}

// random numbers are drawn under a lock; their order, and with it the run, is
// the bubble's.
func (r *ring) intn(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rand.IntN(n)
}

func (r *ring) chance(percent int) bool { return r.intn(100) < percent }

func (r *ring) between(low, high time.Duration) time.Duration {
	return low + time.Duration(r.intn(int((high-low)/time.Millisecond)+1))*time.Millisecond
}

func (r *ring) logf(format string, args ...any) {
	if *ringLog {
		fmt.Fprintf(os.Stderr, "%10.3f %s\n", time.Since(r.begun).Seconds(), fmt.Sprintf(format, args...))
	}
}

func (n *ringNode) start() { n.startAs(&process{slow: n.r.away.statement, connect: n.r.away.connect}) }

func (n *ringNode) startAs(p *process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lives++
	cfg := DefaultConfig()
	cfg.ID, cfg.Ephemeral = n.id, true
	cfg.Network, cfg.Address, cfg.Peers = n.r.net.listen(n.addr), n.addr, gatedPeers{resident{n.r.town, n.addr}, p}
	cfg.PeerAddrs, cfg.Expect = n.peers, cmp.Or(n.expect, len(n.peers))
	cfg.APIAddr = "http://" + n.addr
	cfg.SessionTTL, cfg.Timings = n.r.away.ttl, n.r.away.timings
	life := fmt.Sprintf("%s.%d", n.id, n.lives)
	cfg.Lead = p.lead
	cfg.Fatal = func(err error) {
		p.mu.Lock()
		isExpected := p.dead || p.mayFail
		p.mu.Unlock()
		if !isExpected {
			n.r.oracle.violate("node %s stopped itself: %v", life, err)
		}
	}
	if *ringLog {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				a.Value = slog.StringValue(fmt.Sprintf("%.3f", time.Since(n.r.begun).Seconds()))
			}
			return a
		}})).With("node", life)
	}
	sink := &ringSink{r: n.r, p: p}
	node, err := New(cfg, ringStore{n.r.db, p}, sink)
	if err != nil {
		n.r.t.Fatal(err)
	}
	sink.node = node
	node.openDisk = func(Config) (*disk.Disk, error) {
		stores := gatedStores{n.shelf.mem, p}
		return &disk.Disk{Log: stores, Stable: stores, Snapshots: n.shelf.snapshots, Close: func() error { return nil }}, nil
	}
	node.state.onApplied = func(index uint64, s *fsm.State) { n.r.oracle.applied(life, index, s) }
	n.node, n.process = node, p
	if err := node.Start(context.Background()); err != nil {
		n.r.t.Fatal(err)
	}
	n.r.town.move(n.addr, node)
}

func (n *ringNode) now() (*Node, *process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.node, n.process
}

// crash ends the process as kill -9 does: what it had not stored is gone.
func (n *ringNode) crash() {
	node, p := n.now()
	p.kill()
	n.r.town.move(n.addr, nil)
	n.r.net.kill(n.addr)
	_ = node.cfg.Network.Close()
	n.r.wg.Go(func() { _ = node.Stop(context.Background()) })
}

// shutdown is a graceful stop.
func (n *ringNode) shutdown() {
	node, _ := n.now()
	n.r.town.move(n.addr, nil)
	if err := node.Stop(context.Background()); err != nil {
		n.r.t.Errorf("stop %s: %v", n.id, err)
	}
}

// gatedPeers hold while the process is paused.
type gatedPeers struct {
	resident
	p *process
}

func (g gatedPeers) Meet(ctx context.Context, addr string, from Introduction, founding []string) (Introduction, error) {
	if err := g.p.gate(); err != nil {
		return Introduction{}, err
	}
	return g.resident.Meet(ctx, addr, from, founding)
}

func (g gatedPeers) Join(ctx context.Context, addr string, req JoinRequest) (uid.Workflow, error) {
	id, err := g.resident.Join(ctx, addr, req)
	g.p.mu.Lock()
	joined := g.p.joined
	g.p.mu.Unlock()
	if joined != nil {
		joined(err)
	}
	return id, err
}

// ringSink writes the ends that the scheduler finds.
type ringSink struct {
	r    *ring
	p    *process
	node *Node
}

func (s *ringSink) End(ends []End) {
	epoch, _ := s.node.Leader()
	d := Done{Mark: s.node.Begin()}
	for _, e := range ends {
		s.r.oracle.lost(e)
		for {
			row, ok, err := s.r.write(s.p, epoch, e.Lease, "scheduler", func(row *dispatch.Row) bool {
				row.Attempt++
				row.Losses++
				row.RunAt = dbNow()
				return false
			})
			if errors.Is(err, ErrFenced) || errors.Is(err, errDead) {
				s.node.End(d.Mark)
				return
			}
			if now, leading := s.node.Leader(); err != nil && (now != epoch || !leading) {
				s.node.End(d.Mark) // the next leader sees to it
				return
			}
			if err != nil {
				time.Sleep(200 * time.Millisecond)
				continue
			}
			if ok {
				s.r.oracle.charged(e.Lease)
			}
			if row != nil {
				d.Ready = append(d.Ready, *row)
			}
			break
		}
		d.Ended = append(d.Ended, e.Lease)
	}
	s.node.Done(d)
}

// write through a process: it may stand still between its check and its
// commit, and lose the connection at the commit.
func (r *ring) write(p *process, epoch uint64, l fsm.Lease, by string, end func(*dispatch.Row) bool) (*dispatch.Row, bool, error) {
	if err := p.reach(context.Background()); err != nil {
		return nil, false, err
	}
	doubt := r.chance(3)
	row, ok, err := r.db.write(epoch, l, by, r.holdUp(p), end)
	if err == nil && doubt {
		return nil, false, errDoubt
	}
	if gone := p.gate(); gone != nil {
		return nil, false, gone
	}
	return row, ok, err
}

// holdUp a transaction between its check and its commit.
func (r *ring) holdUp(p *process) func() error {
	return func() error {
		if r.chance(15) {
			time.Sleep(r.between(0, 400*time.Millisecond)) // it waits for a lock
		} else {
			time.Sleep(r.between(0, 3*time.Millisecond))
		}
		return p.gate()
	}
}

// cancel a job at the leader, as its engine carries out commands: one that is
// leased is left to its holder, one whose commit is in doubt ends the reign.
func (r *ring) cancel(job uid.Job) {
	n := r.leader()
	if n == nil {
		return
	}
	node, p := n.now()
	ctx, stop := context.WithTimeout(context.Background(), 3*time.Second)
	defer stop()
	epoch, _ := node.Leader()
	release, leased, err := node.HoldJob(ctx, job)
	defer release()
	if err != nil || len(leased) > 0 || p.reach(ctx) != nil {
		return
	}
	mark := node.Begin()
	gone, err := r.db.cancel(epoch, job, r.holdUp(p))
	if err == nil && p.gate() != nil || err != nil {
		node.End(mark)
		node.Fenced(epoch)
		if err != nil {
			return
		}
	}
	if len(gone) > 0 {
		r.oracle.cancelled(job)
	}
	node.Done(Done{Gone: gone, Mark: mark})
}

// leader that dispatches, if there is one.
func (r *ring) leader() *ringNode {
	for _, n := range r.nodes {
		if node, p := n.now(); node.Ready() && p.gate() == nil {
			return n
		}
	}
	return nil
}

// submit a job and hint somewhere, or nowhere.
func (r *ring) submit() uid.Job {
	r.mu.Lock()
	r.jobs++
	number := r.jobs
	r.mu.Unlock()
	row := r.db.insert(number, scarce)
	if !r.chance(20) {
		node, p := r.nodes[r.intn(len(r.nodes))].now()
		p.mu.Lock()
		up := p.paused == nil && !p.dead
		p.mu.Unlock()
		if up {
			node.Hint([]dispatch.LanePriority{streamOf(&row)})
		}
	}
	return row.Job
}

// TestRing: partitions, pauses, crashes and lost messages, for hours of the
// bubble's time. What the nodes, the workers and the database saw must obey the
// invariants. Another run: -ring.seed, a longer one: -ring.faults.
func TestRing(t *testing.T) {
	for _, c := range []struct {
		name string
		size int
		away distance
	}{{"3", 3, near}, {"5", 5, near}, {"far", 3, far}} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "3" {
				rounds.Usual(t)
			}
			seed := *ringSeed
			if seed == 0 {
				seed = uint64(time.Now().UnixNano())
			}
			faults := cmp.Or(*ringFaults, rounds.Of(25, 150))
			real := time.Now()
			var virtual time.Duration
			var did string
			synctest.Test(t, func(t *testing.T) {
				r := newRingOver(t, c.size, seed, c.away)
				r.run(faults)
				virtual, did = time.Since(r.begun), r.oracle.summary()
			})
			t.Logf("seed %d: %d faults, %v of the bubble in %v: %s", seed, faults, virtual.Round(time.Second), time.Since(real).Round(time.Millisecond), did)
			if t.Failed() {
				t.Logf("again: go test ./raftsched -run TestRing/%s -ring.seed=%d -ring.faults=%d", c.name, seed, faults)
			}
		})
	}
}

// run faults, then let all come to rest and look whether all is well.
func (r *ring) run(faults int) {
	r.oracle.limit()
	for i := range 3 {
		w := newRingWorker(r, fmt.Sprint("w", i+1))
		r.workers = append(r.workers, w)
		w.start()
	}
	submitting := make(chan struct{})
	r.wg.Go(func() {
		for {
			select {
			case <-submitting:
				return
			case <-time.After(r.paced(r.between(10*time.Millisecond, 150*time.Millisecond))):
			}
			job := r.submit()
			if r.chance(25) {
				r.wg.Go(func() {
					time.Sleep(r.between(0, 400*time.Millisecond))
					r.cancel(job)
				})
			}
		}
	})
	for r.faults = 0; r.faults < faults && !r.oracle.failed(); r.faults++ {
		if r.chance(20) {
			// Two at once. One of them is of the network, so that they do not
			// restart the same node.
			r.wg.Go(func() { r.oneWay(r.paced(r.between(30*time.Millisecond, 1200*time.Millisecond))) })
			time.Sleep(r.between(0, 300*time.Millisecond))
		}
		r.fault()
	}
	close(submitting)
	r.heal()
	r.rest()
	close(r.over)
	r.close()
}

// rest waits until everything has ended (I12), then sees that a job nobody
// told of starts in time (I10).
func (r *ring) rest() {
	r.await(r.paced(60*time.Second), "I12: all jobs end", func() bool {
		left := 0
		r.db.set(func() { left = len(r.db.rows) })
		return left == 0 || r.oracle.failed()
	})
	r.calm.Store(true)
	for range 3 {
		r.await(r.paced(10*time.Second), "a leader that dispatches", func() bool { return r.leader() != nil })
		time.Sleep(r.paced(5 * time.Second)) // the workers have found it
		r.mu.Lock()
		r.jobs++
		number := r.jobs
		r.mu.Unlock()
		row := r.db.insert(number, scarce)
		begun := time.Now()
		r.await(30*time.Second, "the job starts", func() bool { return r.oracle.started(row.Job) })
		if late := time.Since(begun); late > r.paced(2100*time.Millisecond) {
			r.oracle.violate("I10: %v started %v after it was there", row.Job, late)
		}
	}
	r.await(r.paced(30*time.Second), "all jobs have ended, and leases are released", func() bool {
		n := r.leader()
		if n == nil {
			return false
		}
		node, _ := n.now()
		left := 0
		r.db.set(func() { left = len(r.db.rows) })
		node.state.read(func(s *fsm.State) { left += s.Len() })
		r.settled = left == 0
		return r.settled
	})
}

// await waits for a condition until the oracle has found a violation. A wait in vain is one.
func (r *ring) await(within time.Duration, what string, f func() bool) {
	if pollInBubble(within, 5*time.Millisecond, func() bool { return f() || r.oracle.failed() }) {
		return
	}
	for _, n := range r.nodes {
		node, _ := n.now()
		r.t.Logf("%s: %+v", n.id, node.Status())
	}
	r.oracle.violate("not within %v: %s", within, what)
}
