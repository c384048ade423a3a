package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// The interfaces in Deps return these errors, and those of model and dag. They may be wrapped.
var (
	// ErrNotLeader means that this engine cannot answer now. Another engine can, or this one later.
	ErrNotLeader = raftsched.ErrNotLeader
	// ErrUnknownSession means that the session has ended and will not come back.
	ErrUnknownSession = raftsched.ErrUnknownSession
	// ErrStaleLease means that the lease has ended and will not come back.
	ErrStaleLease = raftsched.ErrStaleLease
	// ErrUnavailable means that something that the call needs is temporarily out of reach.
	ErrUnavailable = errors.New("unavailable")
	// ErrOverloaded means that this engine has more work under way than it takes on.
	ErrOverloaded = intake.ErrOverloaded
)

// Deps are the parts of the engine that the handlers call. A field must be set unless its comment
// says otherwise.
type Deps struct {
	Reader     Reader
	Views      Views
	IDs        IDs
	Claims     Claims
	Live       Live
	Backlogs   Backlogs
	Sessions   Sessions
	Submitter  Submitter
	Commander  Commander
	Operations Operations
	Schedules  Schedules
	Limits     Limits
	Kinds      Kinds
	Scheduler  Scheduler
	Completer  Completer
	Steps      Steps
	Flows      Flows
	Logs       Logs
	Series     Series
	// Watcher notifies subscribers when the states of a workflow's nodes change.
	Watcher Watcher
	// News notifies subscribers when a workflow's jobs have sent progress or log lines.
	News Watcher
	// Ping returns nil if Postgres can be reached and accepts writes.
	Ping func(ctx context.Context) error

	// HasLevel reports whether every engine that may lead has an ability level. If it is nil, they all have every level.
	HasLevel func(ctx context.Context, level ability.Level) bool
	// Ends answers WaitMany. If it is nil, WaitMany tells its callers to use Wait.
	Ends Ends
	// Routing says how calls reach the leader. If it is empty, this engine answers all of them.
	Routing Routing
	// Cluster answers the ClusterService and the PeerService. If it is nil, they are not served.
	Cluster Cluster
	// Audit records changes, reads of payloads and refusals. If it is nil, the API records nothing.
	Audit *audit.Recorder
	// Metrics is served at /metrics, unless it is nil.
	Metrics http.Handler
	// Parts stores the parts of long requests. If it is nil, requests must come as a whole.
	Parts intake.Parts
	// Owners restricts workers to their own work. If it is nil, they are not restricted.
	Owners Owners
}

// Reader reads workflows and jobs from Postgres. Its methods show leased jobs as running, except
// for NodeState, Explain and the counts of Queues, where the handlers add that. Package engine
// implements it on top of *views.Views, in adapter_reads.go.
type Reader interface {
	// Workflow reads a graph. It shows a lone job as a workflow with one node.
	Workflow(ctx context.Context, id uid.Workflow) (*heddlev1.Workflow, error)
	Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error)
	Graph(ctx context.Context, id uid.Workflow, req *heddlev1.GraphRequest) (*heddlev1.GraphResponse, error)
	// Nodes returns a page of the direct members of batch, or of all nodes if batch is dag.NoBatch.
	Nodes(ctx context.Context, id uid.Workflow, batch dag.ID, req *heddlev1.NodesRequest) (*heddlev1.NodesResponse, error)
	Job(ctx context.Context, id uid.Job) (*heddlev1.Job, error)
	Jobs(ctx context.Context, req *heddlev1.JobServiceListRequest) (*heddlev1.JobServiceListResponse, error)
	// Find returns the run that holds a unique key. If none does, it returns the newest run that had it.
	Find(ctx context.Context, key string) (run uid.Workflow, holds bool, err error)
	// Results calls send with each page of the results that q selects, and at least once. send may keep the page.
	Results(ctx context.Context, q model.ResultsQuery, send func(*heddlev1.ResultsResponse) error) error
	// SharedResults answers those reads that name a succeeded job, as far as they fit into one response.
	SharedResults(ctx context.Context, reads []model.ResultRead) ([]*heddlev1.SharedResult, error)
	// BatchOf returns the batch or flow that directly contains a job.
	BatchOf(ctx context.Context, job uid.Job) (dag.ID, error)
	// Resolve finds a node by its path. It searches the batch of the node from, and then the
	// batches around that. With dag.Root as from, paths begin at the workflow.
	Resolve(ctx context.Context, id uid.Workflow, from dag.ID, path string) (node dag.ID, isBatch bool, err error)
	// NodeState returns the state of a node, with its result or error if it has ended.
	NodeState(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.WaitResponse, error)
	// Explain says why a job is not running, as far as the tables tell.
	Explain(ctx context.Context, id uid.Job) (*heddlev1.JobServiceExplainResponse, error)
	// Stopping says which flows in a cancelled node have yet to undo their work.
	Stopping(ctx context.Context, id uid.Workflow, node dag.ID) (*heddlev1.CancelResponse, error)
	// CountJobsAhead counts the waiting jobs of the same kind, key and resources that come before a due
	// job. It stops counting at limit.
	CountJobsAhead(ctx context.Context, id uid.Job, limit int) (int, error)
	Queues(ctx context.Context) ([]*heddlev1.Queue, error)
}

// Submitter stores new workflows, and tells the dispatcher about their ready jobs. engine/lead implements it.
type Submitter interface {
	// Submit returns one result for each submission, in the same order.
	Submit(ctx context.Context, subs []model.Submission) []model.Submitted
	// SubmitStream stores one workflow whose graph comes in chunks. It calls next until that returns io.EOF.
	SubmitStream(ctx context.Context, header model.Submission, next func() (*model.Chunk, error)) (model.Submitted, error)
}

// Serving says whether any worker could run the jobs of one queue and kind.
type Serving struct {
	Queue bool // a worker polls this queue
	Kind  bool // one of those workers has a handler for the kind
	Free  bool // one of the workers with such a handler is waiting for a job now
}

// Scheduler is what the handlers need of raftsched: the sessions and polls of workers, and which
// jobs are running. Its methods may return ErrNotLeader and ErrUnknownSession.
type Scheduler interface {
	OpenSession(ctx context.Context, w raftsched.Worker) (session, epoch uint64, err error)
	// CloseSession ends a session. Its jobs are given back without counting an attempt.
	CloseSession(ctx context.Context, session, pollsClosed uint64) error
	Poll(ctx context.Context, req raftsched.PollRequest) (grants []raftsched.Grant, epoch uint64, err error)
	Heartbeat(ctx context.Context, hb raftsched.Heartbeat) (raftsched.Commands, error)
	// Leader reports whether this engine leads, and returns its epoch.
	Leader() (epoch uint64, leading bool)
	// Ready reports whether a leader is known and hands out jobs.
	Ready() bool
	// Suspended returns an error if this engine leads, but starts no jobs because their outcomes cannot be stored.
	Suspended() error
	// Now returns the database's time as this engine knows it, in microseconds since the Unix epoch.
	Now() int64
	// Leased returns the leases of a workflow's jobs.
	Leased(id uid.Workflow) []fsm.Lease
	// LeaseOf returns the lease of a job and the name of its worker. ok is false if the job is not running.
	LeaseOf(job uid.Job) (lease fsm.Lease, worker string, ok bool)
	// Running returns the number of leases in each queue.
	Running() map[string]int
	Serving(queue, kind string) Serving
	// KeptBackBy returns the resources whose limits keep a due job from starting.
	KeptBackBy(j *heddlev1.Job) ([]dispatch.Resource, error)
	// Isolation says how a due job is affected by the rule that a job runs alone on a worker
	// after it has lost several workers.
	Isolation(id uid.Job, j *heddlev1.Job) (dispatch.Isolation, error)
	// Name returns the name of the worker that has a session.
	Name(session uint64) string
	// Holders returns up to limit of the running jobs that count towards the limit of a resource.
	Holders(resource string, limit int) ([]raftsched.Holder, error)
	// Holding describes a running job, and names the resources towards whose limits it counts.
	Holding(job uid.Job) (h raftsched.Holder, resources []string, err error)
}

// Completer stores how attempts have ended. engine/finish implements it.
type Completer interface {
	// Report returns one verdict for each report, in the same order, once the accepted ones are committed.
	Report(ctx context.Context, session uint64, reports []model.Report) []model.Reported
}

// LeaseRef names the lease under which a running handler acts.
type LeaseRef struct {
	Job     uid.Job
	ID      uint64
	Session uint64
}

// Append is a request to add a graph to an existing workflow.
type Append struct {
	ID    uid.Workflow
	Batch dag.ID // the batch that gets the new nodes
	// Chunk has the new nodes, numbered -1, -2, ... in their order. A Container of 0 or more stands
	// for Batch, and a parent of 0 or more is an existing node.
	Chunk model.Chunk
	// Key identifies the append, so that repeating it changes nothing. It may be empty.
	Key string
	// Lease is set if a running handler adds the nodes with AddNow.
	Lease *LeaseRef
}

// Commands are the commands of a Commander that can be dry runs.
type Commands interface {
	Cancel(ctx context.Context, id uid.Workflow, node dag.ID, force bool) (model.Cancelled, error)
	// Retry runs failed or cancelled work again. The request must have at least one node.
	Retry(ctx context.Context, id uid.Workflow, retry model.Retry) (model.Repaired, error)
	// Rerun repeats nodes with the work that follows them.
	Rerun(ctx context.Context, id uid.Workflow, rerun model.Rerun) (model.Repaired, error)
	Dismiss(ctx context.Context, id uid.Workflow, dismissal model.Dismissal) (model.Repaired, error)
	// DismissMark records that somebody has dealt with the open mark of a flow.
	DismissMark(ctx context.Context, id uid.Workflow, node dag.ID) error
	// GiveUp makes the failure of a node with HoldOnFailure final, so that the graph continues.
	GiveUp(ctx context.Context, id uid.Workflow, node dag.ID) error
	// RunNow makes a scheduled or retryable job due.
	RunNow(ctx context.Context, job uid.Job) error
}

// Commander carries out the commands that change existing work. Node 0 stands for the whole
// workflow, or for the job itself if that is lone.
type Commander interface {
	Commands
	// DryRun returns commands that change nothing, and describe their effects in a plan.
	DryRun(plan *model.Plan) Commands
	// DryRunNow is like DryRun, but its commands end with their context, and return model.ErrBeingUpdated instead of waiting.
	DryRunNow(plan *model.Plan) Commands
	// AwaitUpdates waits until a run has no unfinished chunks. If that takes too long, it returns model.ErrBeingUpdated.
	AwaitUpdates(ctx context.Context, id uid.Workflow) error
	// Append returns the number of the first new node, and how many there are. created is false
	// if an earlier append with the same key has added them.
	Append(ctx context.Context, req Append) (first dag.ID, n int32, created bool, err error)
	// AppendPart stores a part of a large addition. lease is that of the handler that adds it, or nil.
	AppendPart(ctx context.Context, part *model.Part, lease *LeaseRef) error
	// CancelCalls cancels calls of a flow, on behalf of the round that has the lease.
	CancelCalls(ctx context.Context, lease LeaseRef, calls []dag.ID) error
	// Post puts a message into the mailbox of a flow.
	Post(ctx context.Context, p model.Post) model.Posted
	// MoveUnread drops or redirects unread messages, and returns how many. A run of a chain stands for its live run.
	MoveUnread(ctx context.Context, move model.UnreadMove) (int, error)
	// Signal ends a wait with a signal or a decision.
	Signal(ctx context.Context, job uid.Job, s model.Signal) (model.Signalled, error)
	// Link lets whoever has a secret with this hash decide about an approval, once.
	Link(ctx context.Context, job uid.Job, hash []byte, madeFor string) error
	// LeaveOut keeps jobs from ever starting again.
	LeaveOut(ctx context.Context, id uid.Workflow, req model.LeaveOut) (model.LeftOut, error)
	// LeftOutKeys returns those of the keys whose jobs a workflow leaves out. If keys is empty, it
	// returns any one such key.
	LeftOutKeys(ctx context.Context, id uid.Workflow, keys []string) ([]string, error)
	// NoteHandlerWait says that a handler is waiting for a node of its own run, so no repair that delays this node may wait for the handler.
	NoteHandlerWait(ctx context.Context, handler uid.Job, awaited dag.ID) error
	// Seal says that an open batch gets no more members, so that it can end.
	Seal(ctx context.Context, id uid.Workflow, node dag.ID) error
	SetPaused(ctx context.Context, id uid.Workflow, paused bool) error
	SetQueuePaused(ctx context.Context, queue string, paused bool) error
	// ResumeCluster ends the cluster's hold. It returns the hold's cause, or "" if there was no hold.
	ResumeCluster(ctx context.Context) (cause string, err error)
	// Drain tells the worker of a session to stop once its jobs have ended.
	Drain(ctx context.Context, session uint64) error
	Delete(ctx context.Context, id uid.Workflow) error
	// DeleteFlow removes all runs of the chain that a run is in, and returns how many they were.
	DeleteFlow(ctx context.Context, id uid.Workflow) (runs int, err error)
	// Replace lets a submission replace the run that holds its unique key. It returns the run that
	// does the work, which is still the holder if that has started.
	Replace(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error)
	// LastResult returns a result of the last successful run of a leased job's schedule, and keeps such runs from retention.
	LastResult(ctx context.Context, lease LeaseRef, kind, name string) (*heddlev1.LastResultResponse, error)
}

// Subscription delivers notifications about one workflow. Each channel buffers one value and never
// blocks the sender, so a value means that at least one event has happened since the last value.
type Subscription struct {
	// Touched receives a value after the state of a node has changed.
	Touched <-chan struct{}
	// Ended receives a value after the workflow or lone job has ended.
	Ended <-chan struct{}
	// Reply receives the reply to the message of SubscribeToMessage, if this engine commits it.
	Reply <-chan model.Reply
	// Stop ends the subscription.
	Stop func()
}

// Watcher notifies subscribers of changes once they are committed. No change between Subscribe and
// Stop is missed.
type Watcher interface {
	Subscribe(id uid.Workflow) Subscription
	// SubscribeToMessage is for a sender who waits for a reply. The start of a job does not count as a change.
	SubscribeToMessage(id uid.Workflow, message model.MessageKey) Subscription
}
