package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// The errors that the interfaces below answer with, beside those of model and
// dag. They may be wrapped.
var (
	// ErrNotLeader: this node cannot answer now; another one, or a later try,
	// can.
	ErrNotLeader = raftsched.ErrNotLeader
	// ErrUnknownSession: the session is gone for good.
	ErrUnknownSession = raftsched.ErrUnknownSession
	// ErrStaleLease: the lease is gone for good.
	ErrStaleLease = raftsched.ErrStaleLease
	// ErrUnavailable: something this call needs is away for a while.
	ErrUnavailable = errors.New("unavailable")
	// ErrOverloaded: more work is under way than this node takes on.
	ErrOverloaded = intake.ErrOverloaded
)

// Deps is what the handlers stand on. All fields but Routing, Cluster, Metrics,
// Parts and Owners must be set.
type Deps struct {
	Reader    Reader
	IDs       IDs
	Submitter Submitter
	Scheduler Scheduler
	Completer Completer
	Steps     Steps
	Flows     Flows
	Logs      Logs
	Commander Commander
	Watcher   Watcher
	// Ends answers WaitMany. Nil: its callers are sent to Wait.
	Ends Ends
	// News wakes those who follow what jobs tell.
	News     Watcher
	Pages    Pages
	Live     Live
	Sessions Sessions
	// Operations does one thing to many jobs.
	Operations Operations
	// Schedules starts recurring work.
	Schedules Schedules
	// Limits say how many jobs run at once.
	Limits Limits
	// Backlogs count what is still to do.
	Backlogs Backlogs
	// Ping answers nil when Postgres can be reached and takes writes.
	Ping func(ctx context.Context) error
	// Routing passes calls on that another node must answer.
	Routing Routing
	// Cluster of engine nodes. Nil: its services are not served.
	Cluster Cluster
	// Metrics is served at /metrics. Nil: nothing is.
	Metrics http.Handler
	// Parts of long requests. Nil: requests come as a whole.
	Parts intake.Parts
	// Owners keeps workers to their own work. Nil: they are not kept to it.
	Owners Owners
}

// Reader reads facts and shows leased jobs as running, but for NodeState and
// Explain, which know nothing of leases, and the counts of Queues. Package engine
// implements it with *views.Views, in reads.go.
type Reader interface {
	// Workflow reads a graph, or a lone job as the workflow of one node.
	Workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error)
	Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error)
	Graph(ctx context.Context, id uid.Workflow, maxCards int) (*heddlev1.GraphResponse, error)
	// Nodes pages through the direct members of batch; -1: through all nodes.
	Nodes(ctx context.Context, id uid.Workflow, batch dag.ID, req *heddlev1.NodesRequest) (*heddlev1.NodesResponse, error)
	Job(ctx context.Context, id uid.Job) (*heddlev1.Job, error)
	Jobs(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error)
	// Find returns the run that holds a unique key, else the newest one that had it.
	Find(ctx context.Context, key string) (run uid.Workflow, holds bool, err error)
	// Results calls send with one page after the other. send may keep the
	// results, not the slice.
	Results(ctx context.Context, id uid.Workflow, from dag.ID, path string, send func([]*heddlev1.Result) error) (isBatch bool, err error)
	// Resolve finds a node by its path, from the scope of from outwards; from
	// the root, paths are those people write.
	Resolve(ctx context.Context, id uid.Workflow, from dag.ID, path string) (node dag.ID, isBatch bool, err error)
	NodeState(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.WaitResponse, error)
	Explain(ctx context.Context, id uid.Job) (*heddlev1.JobServiceExplainResponse, error)
	// Stopping says which flows in a cancelled node have yet to undo their work.
	Stopping(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.CancelResponse, error)
	// Ahead counts the waiting jobs of the same kind, key and resources that come before
	// a due job, up to most.
	Ahead(ctx context.Context, id uid.Job, most int) (int, error)
	Queues(ctx context.Context) ([]*heddlev1.Queue, error)
}

// Submitter writes workflows. *store.Store is one; the engine's adds the hint
// to the dispatcher.
type Submitter interface {
	// Submit answers in the order given.
	Submit(ctx context.Context, subs []model.Submission) []model.Submitted
	// SubmitStream calls next until it answers io.EOF.
	SubmitStream(ctx context.Context, header model.Submission, next func() (*model.Chunk, error)) (model.Submitted, error)
}

// Serving says who could take the jobs of one queue and kind.
type Serving struct {
	Queue bool // a worker polls this queue
	Kind  bool // one of them has a handler for the kind
	Free  bool // and one of those waits for a job now
}

// Scheduler is the replicated scheduler as the worker protocol and the
// overlay of running jobs need it. Its answers may be ErrNotLeader and
// ErrUnknownSession.
type Scheduler interface {
	OpenSession(ctx context.Context, w raftsched.Worker) (session, epoch uint64, err error)
	// CloseSession is graceful: leases go back uncounted.
	CloseSession(ctx context.Context, session, pollsClosed uint64) error
	Poll(ctx context.Context, req raftsched.PollRequest) (grants []raftsched.Grant, epoch uint64, err error)
	Heartbeat(ctx context.Context, hb raftsched.Heartbeat) (raftsched.Commands, error)
	// Leader tells whether this node leads, and its epoch.
	Leader() (epoch uint64, leading bool)
	// Ready: a leader is known and dispatches.
	Ready() bool
	// Now is the database's clock as this node knows it, in microseconds since
	// the Unix epoch.
	Now() int64
	// Leased lists the leases of a workflow's jobs.
	Leased(id uid.Workflow) []fsm.Lease
	LeaseOf(job uid.Job) (lease fsm.Lease, worker string, ok bool)
	// Running counts leases by queue.
	Running() map[string]int
	Serving(queue, kind string) Serving
	// KeptBackBy gives the resources without room for a job that is due.
	KeptBackBy(j *heddlev1.Job) ([]dispatch.Resource, error)
	// Isolation says how jobs that run alone affect a job that is due. Name returns the worker of a session.
	Isolation(id uid.Job, j *heddlev1.Job) (dispatch.Isolation, error)
	Name(session uint64) string
	// Holders lists running jobs that have a place at a resource; Holding describes one running job.
	Holders(resource string, most int) ([]raftsched.Holder, error)
	Holding(job uid.Job) (h raftsched.Holder, places []string, err error)
}

// Completer makes ends of attempts durable.
type Completer interface {
	// Report answers in the order given, when the answers are durable.
	Report(ctx context.Context, session uint64, reports []model.Report) []model.Reported
}

// LeaseRef names the lease under which a running handler acts.
type LeaseRef struct {
	Job     uid.Job
	ID      uint64
	Session uint64
}

// Append adds a graph to a workflow. In Chunk the new nodes are -1, -2, ... in
// their order; a Container of 0 or more stands for Batch; parents >= 0 are
// existing nodes.
type Append struct {
	ID    uid.Workflow
	Batch dag.ID
	Chunk model.Chunk
	Key   string
	Lease *LeaseRef // AddNow; nil: from outside
}

// Commander steers what exists. Node 0 is the whole workflow; for a lone job
// it is that job. Under a context with a model.Plan, Cancel, the retries, Dismiss, DismissMark and RunNow
// change nothing, and fill in the plan.
type Commander interface {
	Append(ctx context.Context, req Append) (first dag.ID, n int32, created bool, err error)
	Cancel(ctx context.Context, id uid.Workflow, node dag.ID, force bool) error
	Retry(ctx context.Context, id uid.Workflow, node dag.ID, downstream, fresh bool) (jobs int, err error)
	// RetryExcept retries a batch or a workflow without some of its jobs, which end as cancelled.
	RetryExcept(ctx context.Context, id uid.Workflow, node dag.ID, except []dag.ID) (jobs int, err error)
	// RetryWith retries a job with other arguments.
	RetryWith(ctx context.Context, job uid.Job, args []byte, fresh bool) error
	// RetryFrom lets a flow forget a call and all later ones, and run again.
	RetryFrom(ctx context.Context, id uid.Workflow, node dag.ID, from model.Rewind) (jobs int, err error)
	// CancelCalls cancels calls for a round of their flow.
	CancelCalls(ctx context.Context, lease LeaseRef, calls []dag.ID) error
	// Post puts a message into the mailbox of a flow.
	Post(ctx context.Context, p model.Post) model.Posted
	// MoveUnread drops or redirects unread messages, and returns how many. A run of a chain stands for its live run.
	MoveUnread(ctx context.Context, move model.UnreadMove) (int, error)
	// Signal ends the node that waits for it.
	Signal(ctx context.Context, job uid.Job, s model.Signal) (model.Signalled, error)
	// Link lets whoever has a secret with this hash decide about an approval, once.
	Link(ctx context.Context, job uid.Job, hash []byte, madeFor string) error
	// Dismiss is about a node or, if inside is set, about the step of a flow with that name or the job of a Map with that number.
	Dismiss(ctx context.Context, id uid.Workflow, node dag.ID, inside string, result []byte) error
	DismissMark(ctx context.Context, id uid.Workflow, node dag.ID) error
	LeaveOut(ctx context.Context, id uid.Workflow, req model.LeaveOut) (model.LeftOut, error)
	// LeftOutKeys returns those of the keys that a workflow remembers or, without keys, any one.
	LeftOutKeys(ctx context.Context, id uid.Workflow, keys []string) ([]string, error)
	GiveUp(ctx context.Context, id uid.Workflow, node dag.ID) error
	Seal(ctx context.Context, id uid.Workflow, node dag.ID) error
	SetPaused(ctx context.Context, id uid.Workflow, paused bool) error
	SetQueuePaused(ctx context.Context, queue string, paused bool) error
	// RunNow makes a scheduled or retryable job due.
	RunNow(ctx context.Context, job uid.Job) error
	// Drain has the worker of a session stop when its jobs have ended.
	Drain(ctx context.Context, session uint64) error
	Delete(ctx context.Context, id uid.Workflow) error
	// DeleteFlow removes all runs of the chain that a run is in, and returns how many they were.
	DeleteFlow(ctx context.Context, id uid.Workflow) (runs int, err error)
	// Replace lets a submission take the place of the run that holds its unique key,
	// and answers with the run that does the work: the holder, if it has started.
	Replace(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error)
}

// Subscription tells of changes of one workflow. Both channels hold one value
// and never block the sender; a value means "at least one since the last".
type Subscription struct {
	// Touched receives after changes of its nodes' states.
	Touched <-chan struct{}
	// Ended receives after the workflow (or lone job) has ended.
	Ended <-chan struct{}
	// Stop ends the subscription.
	Stop func()
}

// Watcher tells of changes as they are committed. Between Subscribe and Stop
// none is lost.
type Watcher interface {
	Subscribe(id uid.Workflow) Subscription
}
