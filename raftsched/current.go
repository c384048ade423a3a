package raftsched

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Current stands for the node that an engine has at the moment, and has its
// methods. Members of a cluster keep theirs. Replicas that share one log get a new
// one each time they come to lead, or cease to; in between it is not started, and
// knows nothing.
type Current struct {
	node   atomic.Pointer[Node]
	others Others // nil: Raft knows them
	news   news
}

// Others knows the replicas beside this one.
type Others interface {
	// Cluster is as whom all of them own the database.
	Cluster() uid.Workflow
	// Leader tells who leads, if another replica does.
	Leader() (leader fsm.Member, known bool)
	// Describe adds to the status of this replica's node who is there.
	Describe(*Status)
	// Transfer is Node.Transfer.
	Transfer(ctx context.Context, to string) (string, error)
}

// NewCurrent begins with a node; others may be nil.
func NewCurrent(n *Node, others Others) *Current {
	c := &Current{others: others}
	c.Replace(n)
	return c
}

// Replace puts a node that has not started in the place of one that has stopped.
func (c *Current) Replace(n *Node) {
	n.news.above = c.news.tell
	c.node.Store(n)
	c.news.tell()
}

func (c *Current) now() *Node { return c.node.Load() }

// Changed is closed at the next change of LeaderHint or Ready, as far as the node
// knows, and when there is another node. Ask for it first, then look.
func (c *Current) Changed() <-chan struct{} { return c.news.next() }

// LeaderHint tells who leads, with its addresses. This node itself is told only
// once it dispatches.
func (c *Current) LeaderHint() (leader fsm.Member, known bool) {
	if n := c.now(); c.others == nil || n.Ready() {
		return n.LeaderHint()
	}
	return c.others.Leader()
}

// Status of the node, and of the others.
func (c *Current) Status() Status {
	st := c.now().Status()
	if c.others != nil {
		c.others.Describe(&st)
	}
	return st
}

// Cluster is the id of the cluster, zero before its first leader.
func (c *Current) Cluster() uid.Workflow {
	if c.others != nil {
		return c.others.Cluster()
	}
	return c.now().Cluster()
}

// Transfer hands the leadership to another node.
func (c *Current) Transfer(ctx context.Context, to string) (string, error) {
	if c.others != nil {
		return c.others.Transfer(ctx, to)
	}
	return c.now().Transfer(ctx, to)
}

// Remove takes a member out for good.
func (c *Current) Remove(ctx context.Context, id string) error {
	if c.others != nil {
		return fmt.Errorf("%q: replicas that find each other leave when they stop, and need not be removed", id)
	}
	return c.now().Remove(ctx, id)
}

// Moved tells those who wait for Changed that the others have something new.
func (c *Current) Moved() { c.news.tell() }

// What the engine tells and asks.

func (c *Current) Begin() (m Mark)                          { return c.now().Begin() }
func (c *Current) End(m Mark)                               { c.now().End(m) }
func (c *Current) Done(d Done)                              { c.now().Done(d) }
func (c *Current) Hint(lanes []dispatch.LanePriority)       { c.now().Hint(lanes) }
func (c *Current) ClockBack(micros int64)                   { c.now().ClockBack(micros) }
func (c *Current) Tell(jobs []uid.Job)                      { c.now().Tell(jobs) }
func (c *Current) Drain(session uint64) (ok bool)           { return c.now().Drain(session) }
func (c *Current) SetQueuePaused(queue string, paused bool) { c.now().SetQueuePaused(queue, paused) }
func (c *Current) SetWorkflowPaused(id uid.Workflow, paused bool) {
	c.now().SetWorkflowPaused(id, paused)
}
func (c *Current) HoldJob(ctx context.Context, id uid.Job) (release func(), leased []fsm.Lease, err error) {
	return c.now().HoldJob(ctx, id)
}
func (c *Current) HoldWorkflow(ctx context.Context, id uid.Workflow) (release func(), leased []fsm.Lease, err error) {
	return c.now().HoldWorkflow(ctx, id)
}
func (c *Current) SetLimits(limits []dispatch.Limit) { c.now().SetLimits(limits) }
func (c *Current) CloseResource(resource string, d time.Duration, job uid.Job) (bool, error) {
	return c.now().CloseResource(resource, d, job)
}
func (c *Current) OpenResource(resource string) { c.now().OpenResource(resource) }
func (c *Current) Resources(ctx context.Context, prefix string, limit int) ([]dispatch.Resource, error) {
	return c.now().Resources(ctx, prefix, limit)
}
func (c *Current) Describe(ctx context.Context, names []string) ([]dispatch.Resource, error) {
	return c.now().Describe(ctx, names)
}
func (c *Current) Holders(resource string, most int) ([]Holder, error) {
	return c.now().Holders(resource, most)
}
func (c *Current) Holding(job uid.Job) (h Holder, places []string, err error) {
	return c.now().Holding(job)
}
func (c *Current) Unkept() ([]dispatch.Kept, error)      { return c.now().Unkept() }
func (c *Current) Limited() ([]dispatch.LimitUse, error) { return c.now().Limited() }
func (c *Current) Isolation(job uid.Job, route int32) (dispatch.Isolation, error) {
	return c.now().Isolation(job, route)
}
func (c *Current) KeptBackBy(lane dispatch.LanePriority) ([]dispatch.Resource, error) {
	return c.now().KeptBackBy(lane)
}

// The calls of workers.

func (c *Current) OpenSession(ctx context.Context, w Worker) (session, epoch uint64, err error) {
	return c.now().OpenSession(ctx, w)
}
func (c *Current) CloseSession(ctx context.Context, session, pollsClosed uint64) error {
	return c.now().CloseSession(ctx, session, pollsClosed)
}
func (c *Current) Poll(ctx context.Context, req PollRequest) ([]Grant, uint64, error) {
	return c.now().Poll(ctx, req)
}
func (c *Current) Heartbeat(ctx context.Context, hb Heartbeat) (Commands, error) {
	return c.now().Heartbeat(ctx, hb)
}
func (c *Current) Admit(session uint64, leases []HeldLease) ([]Admission, []fsm.Lease) {
	return c.now().Admit(session, leases)
}

// What is read.

func (c *Current) Sessions() []SessionInfo                  { return c.now().Sessions() }
func (c *Current) Leased(id uid.Workflow) (out []fsm.Lease) { return c.now().Leased(id) }
func (c *Current) LeaseOf(job uid.Job) (l fsm.Lease, worker string, ok bool) {
	return c.now().LeaseOf(job)
}
func (c *Current) Running() map[int32]int  { return c.now().Running() }
func (c *Current) LeaseCount() (count int) { return c.now().LeaseCount() }
func (c *Current) SessionCount() int       { return c.now().SessionCount() }
func (c *Current) LeasedBefore(at uid.Job, limit int) []fsm.Lease {
	return c.now().LeasedBefore(at, limit)
}
func (c *Current) SessionLeases(session uint64, limit int) []fsm.Lease {
	return c.now().SessionLeases(session, limit)
}

// Who leads.

func (c *Current) Stop(ctx context.Context) error       { return c.now().Stop(ctx) }
func (c *Current) Ready() bool                          { return c.now().Ready() }
func (c *Current) Leader() (epoch uint64, leading bool) { return c.now().Leader() }
func (c *Current) Fenced(epoch uint64)                  { c.now().Fenced(epoch) }
func (c *Current) Meet(from Introduction, founding []string) Introduction {
	return c.now().Meet(from, founding)
}
func (c *Current) Join(ctx context.Context, req JoinRequest) (cluster uid.Workflow, err error) {
	return c.now().Join(ctx, req)
}
