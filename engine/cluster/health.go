package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/raftsched"
)

const (
	// examineTime bounds how long Postgres may take to show that it works.
	examineTime = 2 * time.Second
	// examineEvery is the least time between two examinations, and findingKept how long
	// the last one counts.
	examineEvery = 250 * time.Millisecond
	findingKept  = 5 * time.Second
	// surveyEvery is how often an open admin page makes the leader ask all members.
	surveyEvery = 2 * time.Second
)

// health finds out whether Postgres and the leader work. It asks them only when somebody
// wants to know: an idle node would otherwise notice no outage, or keep its database busy.
type health struct {
	database pace.Reading[struct{}]
	leader   pace.Reading[string] // why it hands out no jobs
	finding  atomic.Pointer[finding]
	members  pace.Reading[struct{}]
	survey   atomic.Pointer[survey]

	life  context.Context
	end   context.CancelFunc
	mu    sync.Mutex // of the start of reads, and their end
	reads sync.WaitGroup
}

type finding struct {
	trouble string
	waits   string // see pg.Server.Waits; while jobs are dispatched, only a wait for a standby counts
	at      time.Time
}

// survey is what the latest call of Status has learned from the members.
type survey struct {
	warning string // see redundancy.Report
	at      time.Time
}

func (h *health) init(c *Cluster) {
	h.life, h.end = context.WithCancel(context.Background())
	h.finding.Store(&finding{})
	h.database.Every, h.database.Go = examineEvery, h.start
	h.database.Read = func(ctx context.Context) (struct{}, error) {
		h.finding.Store(c.examineDatabase(ctx))
		return struct{}{}, nil
	}
	h.leader.Every, h.leader.Go, h.leader.Read = examineEvery, h.start, c.askLeader
	h.members.Every, h.members.Go = surveyEvery, h.start
	h.members.Read = func(ctx context.Context) (struct{}, error) {
		c.Status(ctx)
		return struct{}{}, nil
	}
}

func (c *Cluster) examineDatabase(ctx context.Context) *finding {
	ctx, cancel := context.WithTimeout(ctx, examineTime)
	defer cancel()
	var found finding
	var reads sync.WaitGroup
	s := c.node.Status()
	troubled := s.Leader.ID == "" || s.Leader.ID == s.Node && (!s.Dispatching || s.Hindered) || c.health.trouble() != "" || c.node.Suspended() != nil
	if troubled {
		reads.Go(func() { found.waits = c.pg.Waits(ctx) })
	}
	found.trouble = unusable(c.pg.Ping(ctx))
	reads.Wait()
	if found.waits == "" && found.trouble == "" {
		// A standby may be missing although no commit has waited for long yet.
		found.waits = c.pg.StandbyWaits(ctx)
	}
	found.at = time.Now()
	return &found
}

func (h *health) start(read func(context.Context)) {
	h.mu.Lock()
	if h.life.Err() != nil {
		h.mu.Unlock() // one read may start another
		read(h.life)  // it fails at once
		return
	}
	defer h.mu.Unlock()
	h.reads.Go(func() { read(h.life) })
}

func (h *health) close() {
	h.mu.Lock()
	h.end()
	h.mu.Unlock()
	h.reads.Wait()
}

// recent returns the last finding, or an empty one if that is too old.
func (h *health) recent() finding {
	if f := h.finding.Load(); time.Since(f.at) < findingKept {
		return *f
	}
	return finding{}
}

// trouble is what the last examination found wrong with Postgres.
func (h *health) trouble() string { return h.recent().trouble }

// unusable says what is wrong with a Postgres that answered a ping with err.
func unusable(err error) string {
	refusal := sqlstate.Find(err)
	switch {
	case err == nil:
		return ""
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("postgres did not respond within %v", examineTime)
	case refusal != nil && refusal.SQLState() == sqlstate.ReadOnlyTransaction && errors.As(err, new(net.Error)):
		return "one address of postgres cannot be reached, and another is read-only: " + refusal.Error()
	case refusal != nil:
		return "postgres: " + store.WithAdvice(refusal).Error()
	}
	var errno syscall.Errno
	var name *net.DNSError
	switch {
	case errors.As(err, &errno):
		return "postgres cannot be reached: " + errno.Error()
	case errors.As(err, &name):
		return "postgres cannot be reached: " + name.Err
	}
	return "postgres cannot be reached"
}

// Examine asks Postgres whether it works, so that Trouble and Here can tell. If ctx ends first, the question goes on.
func (c *Cluster) Examine(ctx context.Context) { _, _ = c.health.database.Recent(ctx) }

// ExamineSoon is Examine for those who look again and again, and cannot wait.
func (c *Cluster) ExamineSoon() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	c.Examine(ctx)
}

// RedundancyWarning returns the warning of a recent call of Status about unhealthy members, if there is one. It does not
// wait, but asks the members again in the background for later callers.
func (c *Cluster) RedundancyWarning() string {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, _ = c.health.members.Recent(ctx)
	if s := c.health.survey.Load(); s != nil && time.Since(s.at) < findingKept {
		return s.warning
	}
	return ""
}

// Trouble of this node, in a sentence; "": none.
func (c *Cluster) Trouble(s raftsched.Status) string {
	if err := c.stray.err(); err != nil {
		return err.Error()
	}
	database := cmp.Or(c.foreign.trouble(), c.pg.Trouble(), c.health.recent().waits, c.health.trouble())
	switch err := c.node.Suspended(); {
	case errors.Is(err, context.DeadlineExceeded):
		return suspendedPrefix + cmp.Or(database, "writes to postgres hang")
	case err != nil:
		return suspendedPrefix + cmp.Or(database, unusable(err))
	}
	return cmp.Or(database, s.Trouble, c.bearings.trouble(s.Dispatching), c.cfg.Stuck())
}

// suspendedPrefix starts the trouble of a leader that has suspended dispatch. Other nodes recognize it.
const suspendedPrefix = "dispatch is suspended: "

// stalled says why no job can start although this node leads and dispatches. Followers fail their readiness checks for it,
// so a suspension alone does not count: a load balancer must keep delivering heartbeats while commits wait for a standby.
func (c *Cluster) stalled(s raftsched.Status) string {
	if !s.Dispatching || c.health.trouble() == "" && !s.Hindered {
		return ""
	}
	c.pg.NoteUnready()
	return c.Trouble(s)
}

// Stalled implements api.Cluster.
func (c *Cluster) Stalled(ctx context.Context) string {
	if s := c.node.Status(); s.Dispatching {
		if !s.Hindered {
			return ""
		}
		c.pg.NoteUnready()
		return c.Trouble(s)
	}
	if c.cfg.Link == nil && c.node.DiskError() != nil {
		return "this node cannot write its Raft log"
	}
	why, err := c.health.leader.Recent(ctx)
	if err != nil {
		return "the leader does not respond"
	}
	return why
}

// askLeader asks another node that leads why it hands out no jobs.
func (c *Cluster) askLeader(ctx context.Context) (string, error) {
	place, _ := c.leadership.Leader()
	if place.ForwardURL() == "" {
		return "", nil // it has just changed; Led tells whether there is one
	}
	leader, err := c.peers.examine(ctx, place.ForwardURL())
	switch {
	case err != nil:
		return "", err
	case !leader.GetDispatching():
		return "the leader is not dispatching jobs: " + cmp.Or(leader.GetTrouble(), "it is taking over"), nil
	case leader.GetStalled() != "":
		return "the leader is not ready: " + leader.GetStalled(), nil
	}
	return "", nil
}
