package heddle

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Run is the handle of a submitted workflow. [Client.Run] returns it for a
// known id. Nodes are addressed by their path from the root, such as
// "emails/render". The empty path is the workflow itself or, if a single job
// was submitted, that job. Nodes without a name have no path.
//
// Every call returns ErrNotFound for something that does not exist, or that the
// engine has removed because its retention time was over.
type Run struct {
	c         *Client
	id        string
	submitted string
	// openSince is when the Submit began whose response said that the run is open. It is zero for other runs.
	openSince time.Time
}

// ID is the id of the workflow: a UUIDv7 in text.
func (r *Run) ID() string { return r.id }

// Submitted says how Submit came to this run: "created" or, for work with a unique
// key, "joined", "replaced", or "waits" for the end of the run that holds the key. It
// is empty for a run that does not come from Submit. If Submit had to repeat its call,
// it may say "waits" or "joined" instead of "replaced"; the run is the same.
func (r *Run) Submitted() string { return r.submitted }

// ErrNoClient is returned by the methods of a Run that has no client, such as
// one from sdkpgx.
var ErrNoClient = errors.New("run without a client: use Client.Run")

// client returns the run's client, or ErrNoClient.
func (r *Run) client() (*Client, error) {
	if r.c == nil {
		return nil, ErrNoClient
	}
	return r.c, nil
}

// NewRun returns the handle of a workflow that reached the engine without
// Submit. If c is nil, only its ID is of use.
func NewRun(c *Client, id string) *Run { return &Run{c: c, id: id} }

// Status is a snapshot of a workflow.
type Status struct {
	ID         string
	Name       string
	State      State
	Paused     bool
	CreatedAt  time.Time
	FinishedAt time.Time // zero until the run has ended
	// Nodes is the total number of jobs and batches.
	Nodes int
	// Jobs counts all jobs of the workflow by state, Members only its direct
	// members.
	Jobs, Members Counts
	// Batches, depth first, at most 1,000.
	Batches []BatchStatus
	// Mark, MarkReason, MarkOpen and Stuck are those of a flow that was submitted on its own, as in [JobStatus].
	Mark       Mark
	MarkReason string
	MarkOpen   bool
	Stuck      *Stuck
	// Standing says where such a flow stands. It is nil once the flow has ended.
	Standing *Standing
	// StuckFlows and OpenMarks count all flows of the run that are stuck, and all whose mark is a problem, up to 1,000 each.
	StuckFlows, OpenMarks int
	// Unique is the unique key with which the run was submitted.
	Unique string
	// Tags are those of the workflow, or of a job or flow that was submitted alone.
	Tags []string
	// LiveRun is set if the run is a flow that has begun anew with [FlowKind.Again]. The run has then succeeded, but the
	// flow goes on, or has ended, in the run with this id. FirstRun is set in the runs that Again has started.
	FirstRun, LiveRun string
	// Error is the beginning of the error at the cause of a failed run, and ErrorJob is the id of the job that had it.
	// Lists have them only for flows.
	Error, ErrorJob string
}

// Outcome is zero until the workflow has ended.
func (s *Status) Outcome() Outcome { return s.State.Outcome() }

// Batch finds a batch by its path; nil if it is not among [Status.Batches], which has at most 1,000.
func (s *Status) Batch(path string) *BatchStatus {
	for i := range s.Batches {
		if s.Batches[i].Path == path {
			return &s.Batches[i]
		}
	}
	return nil
}

// BatchStatus is a snapshot of a batch.
type BatchStatus struct {
	Node       int
	Name       string
	Path       string
	State      State
	Members    Counts // without the members of nested batches
	Open       bool
	StartedAt  time.Time
	FinishedAt time.Time
	// FailedFast is true if the batch has stopped its members (see BatchOptions.FailFast), and no repair has let them continue.
	FailedFast bool
}

// Counts is the number of nodes in each state.
type Counts struct {
	Total, Blocked, Scheduled, Available, Running, Retryable int64
	Succeeded, Failed, Cancelled, Skipped                    int64
}

// Ended counts the nodes that have an outcome.
func (c Counts) Ended() int64 { return c.Succeeded + c.Failed + c.Cancelled + c.Skipped }

func countsOf(c *heddlev1.Counts) Counts {
	return Counts{
		Total: c.GetTotal(), Blocked: c.GetBlocked(), Scheduled: c.GetScheduled(), Available: c.GetAvailable(),
		Running: c.GetRunning(), Retryable: c.GetRetryable(), Succeeded: c.GetSucceeded(), Failed: c.GetFailed(),
		Cancelled: c.GetCancelled(), Skipped: c.GetSkipped(),
	}
}

func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

func statusOf(w *heddlev1.Workflow) *Status {
	s := &Status{
		ID: w.GetId(), Name: w.GetName(), State: stateOf(w.GetState()), Paused: w.GetPaused(),
		CreatedAt: timeOf(w.GetCreatedAt()), FinishedAt: timeOf(w.GetFinishedAt()),
		Nodes: int(w.GetNodes()), Jobs: countsOf(w.GetJobs()), Members: countsOf(w.GetMembers()),
		Mark: markOfStatus(w), MarkReason: w.GetMarkReason(), MarkOpen: w.GetMarkOpen(), Stuck: stuckOf(w.GetStuck()),
		StuckFlows: int(w.GetStuckFlows()), OpenMarks: int(w.GetOpenMarks()),
		Unique: w.GetUnique(), Tags: w.GetTags(), FirstRun: w.GetFirstRun(), LiveRun: w.GetLiveRun(), Error: w.GetError(), ErrorJob: w.GetErrorJob(),
		Standing: standingOf(w.GetStanding()),
	}
	for _, b := range w.GetBatches() {
		s.Batches = append(s.Batches, BatchStatus{
			Node: int(b.GetNode()), Name: b.GetName(), Path: b.GetPath(), State: stateOf(b.GetState()),
			Members: countsOf(b.GetMembers()), Open: b.GetOpen(), FailedFast: b.GetFailedFast(),
			StartedAt: timeOf(b.GetStartedAt()), FinishedAt: timeOf(b.GetFinishedAt()),
		})
	}
	return s
}

// Get returns the current status of this run. If that is a flow which has begun anew, see [Status.LiveRun].
func (r *Run) Get(ctx context.Context) (*Status, error) {
	c, err := r.client()
	if err != nil {
		return nil, err
	}
	return call(ctx, c, "get workflow", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*Status, error) {
		ctx, cancel := context.WithTimeout(ctx, responseMargin)
		defer cancel()
		res, err := rpc.API(e).Workflows.Get(ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: r.id}))
		if err != nil {
			return nil, err
		}
		return statusOf(res.Msg.GetWorkflow()), nil
	})
}

// Wait waits until the workflow has ended and returns its outcome. With paths,
// it waits until all nodes at these paths have ended and returns the outcome of
// the last path. It keeps waiting while engines restart, until ctx ends or no
// engine has answered for ClientConfig.RetryFor.
//
// A handler may wait for what it has submitted, but not for its own workflow or
// batch: that returns ErrRefused. A waiting handler keeps its slot. If waiting
// handlers take up all slots of the workers, the jobs they wait for never
// start.
//
// To find out why a job failed, look at the error of [Kind.ResultOf], or at the
// members of [Kind.AllResultsOf]. For a workflow that was submitted with sdkpgx and
// refused after the commit, Wait returns Failed together with the reason.
func (r *Run) Wait(ctx context.Context, paths ...string) (Outcome, error) {
	if len(paths) == 0 {
		paths = []string{""}
	}
	var o Outcome
	for _, path := range paths {
		end, err := r.wait(ctx, path, false)
		if err != nil {
			return 0, err
		}
		o = stateOf(end.GetState()).Outcome()
		if end.GetRefused() {
			return o, fmt.Errorf("wait: %w: %s", ErrInvalid, end.GetError())
		}
	}
	return o, nil
}

const (
	// longPollTime is how long one request waits at the engine. Some load balancers give up a call after 30 seconds.
	longPollTime = 25 * time.Second
	// responseMargin is how much longer than its wait a request may take.
	responseMargin = 10 * time.Second
)

// wait returns the end of a node. Unless withResult is set, that may lack the result.
func (r *Run) wait(ctx context.Context, path string, withResult bool) (*heddlev1.WaitResponse, error) {
	c, err := r.client()
	if err != nil {
		return nil, err
	}
	req := &heddlev1.WaitRequest{WorkflowId: r.id, Path: path}
	if a := attempt.From(ctx); a != nil {
		req.Lease = a.LeaseRef()
	}
	explainer := waitExplainer{run: r, path: path}
	defer explainer.stop()
	// A run that was submitted a moment ago can share a request with others. A handler cannot, because the engine has to check its lease (W2).
	if ctx != nil && path == "" && req.Lease == nil && time.Since(r.openSince) < firstExplainAfter {
		deadlineWasNear := explainer.deadlineIsNear
		end, timedOut := c.groupWaiter.wait(ctx, r, explainer.nextWait(ctx))
		switch {
		case end != nil && (end.GetHasResult() || !withResult):
			return &heddlev1.WaitResponse{Ended: true, State: heddlev1.State_STATE_SUCCEEDED, Result: end.GetResult()}, nil
		case timedOut:
			explainer.start(ctx)
		default: // the time was not used up, so nextWait has to plan it again
			explainer.deadlineIsNear = deadlineWasNear
		}
	}
	for {
		req.Timeout = durationpb.New(explainer.nextWait(ctx))
		end, err := call(ctx, c, "wait", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.WaitResponse, error) {
			ctx, cancel := context.WithTimeout(ctx, longPollTime+responseMargin)
			defer cancel()
			res, err := rpc.API(e).Workflows.Wait(ctx, connect.NewRequest(req))
			if err != nil {
				return nil, err
			}
			return res.Msg, nil
		})
		switch {
		case err != nil:
			return nil, explainer.addReason(ctx, err)
		case end.GetEnded():
			return end, nil
		}
		explainer.start(ctx)
	}
}

// Watch yields the status at once and again after changes, at most a few times
// a second. The last status it yields has the outcome. If the connection
// breaks, Watch opens another one. An error ends the iteration.
func (r *Run) Watch(ctx context.Context) iter.Seq2[*Status, error] {
	return func(yield func(*Status, error) bool) {
		c, err := r.client()
		if err != nil {
			yield(nil, err)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for {
			var more, ended bool
			_, err := call(ctx, c, "watch", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
				more = true
				ended = false
				sctx, cancel := context.WithCancel(ctx)
				defer cancel()
				stream, err := rpc.API(e).Workflows.Watch(sctx, connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: r.id}))
				if err != nil {
					return struct{}{}, err
				}
				defer stream.Close()
				defer cancel() // runs first, or Close would wait for the rest of the stream
				seen := false
				for stream.Receive() {
					seen = true
					s := statusOf(stream.Msg().GetWorkflow())
					ended = s.Outcome() != 0
					more = yield(s, nil)
					if !more || ended {
						return struct{}{}, nil
					}
				}
				if seen {
					return struct{}{}, nil // the stream has worked for a while, so a new call with a new RetryFor follows
				}
				return struct{}{}, stream.Err()
			})
			switch {
			case err != nil:
				yield(nil, err)
				return
			case !more || ended:
				return
			case ctx.Err() != nil:
				yield(nil, fmt.Errorf("watch: %w", ctx.Err()))
				return
			}
			if pace.Sleep(ctx, rpc.NewBackoff().Next()) != nil {
				yield(nil, fmt.Errorf("watch: %w", ctx.Err()))
				return
			}
		}
	}
}

// callForPaths makes one request for each path, or for the empty path if there is none. It stops at the first error.
func (r *Run) callForPaths(ctx context.Context, op string, safety rpc.Safety, paths []string, do func(ctx context.Context, e *rpc.Engine, path string) error) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	if len(paths) == 0 {
		paths = []string{""}
	}
	for _, path := range paths {
		what := op
		if path != "" {
			what += " " + path
		}
		_, err := call(ctx, c, what, safety, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
			return struct{}{}, do(ctx, e, path)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Cancel cancels the nodes at the paths or, without paths, the whole workflow.
// Jobs that are waiting end as cancelled; running jobs are told through their
// context. Nodes marked Cleanup still run when their edges fire. Nodes that
// have already ended stay as they are, and that is not an error.
//
// A flow ends only after it has undone its work. If it is stuck, the cancel may have to wait until its code is
// corrected; [Run.Get] and [Run.Explain] then say so.
func (r *Run) Cancel(ctx context.Context, paths ...string) error {
	return r.cancel(ctx, false, paths)
}

// ForceCancel is like Cancel, but also cancels nodes marked Cleanup, and ends flows without their undo functions, so a
// payment is not refunded. That includes the flows inside a workflow. They get [MarkUndoSkipped], and the audit records the force.
func (r *Run) ForceCancel(ctx context.Context, paths ...string) error {
	return r.cancel(ctx, true, paths)
}

func (r *Run) cancel(ctx context.Context, force bool, paths []string) error {
	return r.callForPaths(ctx, "cancel", rpc.Repeatable, paths, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.Cancel(ctx, connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: r.id, Path: path, Force: force}))
		return err
	})
}

// Dismiss marks a failed or cancelled job as succeeded. The result is encoded
// as JSON and becomes the job's result; nil or None means no result. The note,
// at most 8 KiB, is kept. Dismiss returns ErrRefused if the job did not fail
// and was not cancelled. A flow keeps its mark; see [Run.DismissMark]. A flow that
// has ended after its undo functions were waived is refused.
//
// Dismiss also helps a flow that is stuck:
//   - It replaces the result of a child, a step or a job of a Map that has succeeded, if the flow has not ended and has
//     made no call that depends on that result. The path ends with the name of the call, as in "invoice", or with the
//     number of the job from 1, as in "resize/3".
//   - With the path of the flow itself and no result, it lets a flow that is stuck on its undo functions go on
//     with those that it has. The flow then ends with [MarkUndoSkipped].
//   - In the same way, it lets a flow whose code lacks a [Flow.Since] that it has stored go on without the calls of the new branch.
//     That waives no undo function, and no later Since.
func (r *Run) Dismiss(ctx context.Context, path string, result any, note string) error {
	var body []byte
	if result != nil {
		var err error
		body, err = encode(result)
		if err != nil {
			return invalid(fmt.Errorf("result: %w", err))
		}
	}
	return r.callForPaths(ctx, "dismiss", rpc.OnceOnly, []string{path}, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.Dismiss(ctx, connect.NewRequest(&heddlev1.DismissRequest{WorkflowId: r.id, Path: path, Result: body, Note: note}))
		return err
	})
}

// GiveUp ends the hold of a failed node (see [Node.HoldOnFailure]): the edges
// that it kept open die. The failures in the node stay failed, but are no longer a problem on the overview; that
// needs no hold. The empty path stands for the run. It returns ErrRefused if the node has neither a hold nor a failure.
func (r *Run) GiveUp(ctx context.Context, path string) error {
	return r.callForPaths(ctx, "give up", rpc.Repeatable, []string{path}, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.GiveUp(ctx, connect.NewRequest(&heddlev1.GiveUpRequest{WorkflowId: r.id, Path: path}))
		return err
	})
}

// Seal lets the open batches at the paths end once all their members have
// ended. Without paths it seals the workflow. A sealed batch cannot be opened
// again.
func (r *Run) Seal(ctx context.Context, paths ...string) error {
	return r.callForPaths(ctx, "seal", rpc.Repeatable, paths, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.Seal(ctx, connect.NewRequest(&heddlev1.SealRequest{WorkflowId: r.id, Path: path}))
		return err
	})
}

// Pause keeps the jobs of the workflow from starting; running jobs finish. It
// returns ErrRefused if the workflow has ended.
func (r *Run) Pause(ctx context.Context) error {
	return r.callForPaths(ctx, "pause", rpc.Repeatable, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: r.id}))
		return err
	})
}

// Resume ends a pause. It returns ErrRefused if the workflow has ended.
func (r *Run) Resume(ctx context.Context) error {
	return r.callForPaths(ctx, "resume", rpc.Repeatable, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: r.id}))
		return err
	})
}

// Delete removes a workflow that has ended, with everything the engine has
// stored about it. It returns ErrRefused if the workflow has not ended.
// Of a flow that has begun anew, it removes only this run; [Run.DeleteFlow] removes all.
func (r *Run) Delete(ctx context.Context) error {
	return r.callForPaths(ctx, "delete", rpc.OnceOnly, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Delete(ctx, connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: r.id}))
		return err
	})
}

// Append adds nodes to the batch at the path. The empty path is the workflow,
// which runs again if it had ended. The new nodes may wait for each other and,
// with [Existing], for nodes that are already in that batch. Nothing is added
// twice, even if the call is retried after a lost answer. Append returns
// ErrRefused if the batch has ended.
//
// Append takes as many jobs as [Then], and adds all of them or none. If they have more than
// about 3 MiB, it returns when they are stored, and they join their batches in the background.
func (r *Run) Append(ctx context.Context, batch string, fn func(g *Group)) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	target := additionTarget{
		codecs:         c.codecs,
		requireBatches: func(what string) error { return c.requireBatches(ctx, "check the engines", what) },
		upload: func(part *heddlev1.AppendPartRequest) error {
			part.WorkflowId = r.id
			return c.appendPart(ctx, part)
		},
	}
	graph, err := buildAddition(target, withHeaders(c.propagatedHeaders(ctx), fn))
	if err != nil {
		return fmt.Errorf("append: %w", err)
	}
	return c.appendGraph(ctx, &heddlev1.AppendRequest{WorkflowId: r.id, Batch: batch, Graph: graph, Key: "append/" + uid.New().String()})
}

// appendPart stores some jobs of a graph that is too large for one request.
func (c *Client) appendPart(ctx context.Context, part *heddlev1.AppendPartRequest) error {
	_, err := call(ctx, c, "upload", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.AppendPartResponse, error) {
		return messageOf(rpc.API(e).Workflows.AppendPart(ctx, connect.NewRequest(part)))
	})
	return err
}

func (c *Client) appendGraph(ctx context.Context, req *heddlev1.AppendRequest) error {
	if len(req.GetGraph().GetNodes()) == 0 {
		return nil
	}
	var isTooLarge bool
	_, err := call(ctx, c, "append", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		_, err := rpc.API(e).Workflows.Append(ctx, connect.NewRequest(req))
		isTooLarge = callerr.IsTooLarge(err)
		return struct{}{}, err
	})
	if isTooLarge {
		engineLacksBatches := errors.Is(c.requireBatches(ctx, "append", attempt.LargeAdditions), ErrRefused)
		return fmt.Errorf("%w%s", err, attempt.LargeAdditionAdvice(engineLacksBatches))
	}
	return err
}
