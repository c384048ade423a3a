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

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Run is the handle of a submitted workflow. [Client.Run] returns it for a known ID. Nodes are addressed by their path
// from the root, such as "emails/render". The empty path is the workflow itself or, if a single job was submitted, that
// job. Nodes without a name have no path.
//
// All methods return ErrNotFound if the run or node does not exist, or was deleted after its retention period.
type Run struct {
	c         *Client
	id        string
	submitted string
	// openSince is when the Submit began whose response said that the run is open. It is zero for other runs.
	openSince time.Time
}

// ID returns the workflow ID, a UUIDv7 string.
func (r *Run) ID() string { return r.id }

// Submitted reports what Submit did. Normally it returns "created". For work with a unique key, it can also return:
//   - "joined": Submit returned the existing run that holds the key.
//   - "replaced": the new run replaced the existing run.
//   - "waits": the new run starts when the existing run finishes.
//
// If Submit retried its request, Submitted may return "waits" or "joined" instead of "replaced", but the run is the
// same. It returns "" for a Run that was not returned by Submit.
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
	// Jobs counts all of the workflow's jobs by state. Members counts only its direct members.
	Jobs, Members Counts
	// Batches lists up to 1,000 batches in depth-first order.
	Batches []BatchStatus
	// Mark, MarkReason, MarkOpen and Stuck apply if the run is a flow that was submitted on its own. See [JobStatus].
	Mark       Mark
	MarkReason string
	MarkOpen   bool
	Stuck      *Stuck
	// Standing is the current position of a flow that was submitted on its own. It is nil once the flow has finished.
	Standing *Standing
	// StuckFlows counts the run's stuck flows. OpenMarks counts its flows whose compensation status needs attention.
	// Both counts are capped at 1,000.
	StuckFlows, OpenMarks int
	// Unique is the unique key with which the run was submitted.
	Unique string
	// Tags are the tags of the workflow, or of the standalone job or flow.
	Tags []string
	// LiveRun is set if this run is a flow that continued as new with [FlowKind.Again]. This run then counts as
	// succeeded, and LiveRun is the ID of the flow's latest run. FirstRun is the ID of the flow's first run, and is set
	// in runs started by Again.
	FirstRun, LiveRun string
	// Error is the start of the error message that caused the run to fail, and ErrorJob is the ID of the job with that
	// error. In listings, they are set only for flows.
	Error, ErrorJob string
	// OutOfDate lists the nodes that used results which a repair has changed since. If they are safe to repeat, use [Run.Rerun].
	// OutOfDateCalls lists the repaired batches whose flows still use the earlier results. MoreOutOfDate is true if
	// either list may be incomplete. All three are omitted in listings.
	OutOfDate      []OutOfDateNode
	OutOfDateCalls []OutOfDateCall
	MoreOutOfDate  bool
}

// OutOfDateNode is a job, a batch or a wait for another run whose result predates a repair.
type OutOfDateNode struct {
	Node int
	// Path is the node's path. A node without a name appears in it as "kind#number", which is only for display.
	Path string
}

// OutOfDateCall is a batch that was repaired after its flow had received its result.
type OutOfDateCall struct {
	// Node and Path identify the batch, as in [OutOfDateNode].
	Node int
	Path string
	// Flow is the flow's node number.
	Flow int
	// FromCall is the call from which to restart the flow so that it reads the new result. It is empty if the flow
	// made no call after it read the batch's result.
	FromCall string
}

// Outcome returns the workflow's outcome, or zero if it has not finished.
func (s *Status) Outcome() Outcome { return s.State.Outcome() }

// Batch returns the batch at path. It returns nil if the batch is not in [Status.Batches], which holds at most 1,000.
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
	// FailedFast is true if the batch stopped its members (see BatchOptions.FailFast) and they have not been resumed.
	FailedFast bool
}

// Counts is the number of nodes in each state.
type Counts struct {
	Total, Blocked, Scheduled, Available, Running, Retryable int64
	Succeeded, Failed, Cancelled, Skipped                    int64
}

// Ended returns the number of finished nodes.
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
		Standing: standingOf(w.GetStanding()), MoreOutOfDate: w.GetMoreOutOfDate(),
	}
	for i, node := range w.GetOutOfDate() {
		s.OutOfDate = append(s.OutOfDate, OutOfDateNode{Node: int(node)})
		if paths := w.GetOutOfDatePaths(); i < len(paths) {
			s.OutOfDate[i].Path = paths[i]
		}
	}
	for _, c := range w.GetOutOfDateCalls() {
		s.OutOfDateCalls = append(s.OutOfDateCalls, OutOfDateCall{Node: int(c.GetNode()), Path: c.GetPath(), Flow: int(c.GetFlow()), FromCall: c.GetFromCall()})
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

// Get returns the current status of this run. For a flow that continued as new, see [Status.LiveRun].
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

// Wait waits for the workflow to finish and returns its outcome. If paths are given, it waits for the nodes at all of
// those paths, and returns the outcome of the last one listed. Wait survives engine restarts. It returns an error if
// ctx is done, or if no engine responds within ClientConfig.RetryFor.
//
// A handler can wait for work that it submitted, but waiting for its own workflow or batch returns ErrRefused. A
// waiting handler keeps its worker slot. If waiting handlers occupy all slots, they deadlock, because the jobs that
// they wait for cannot start.
//
// To find out why a job failed, check the error from [Kind.ResultOf] or the members from [Kind.AllResultsOf]. If a
// workflow was submitted with sdkpgx and the engine rejected it after the commit, Wait returns Failed and an error with
// the reason.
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
	// watchSilence is how long Watch waits for a status before it reconnects. The engine sends one every ten seconds. If its
	// machine dies behind a proxy, the connection to the proxy stays healthy.
	watchSilence = 30 * time.Second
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
	// Waits for whole runs can share a request. A handler's wait cannot, because the engine has to check its lease (W2).
	mayShare := ctx != nil && path == "" && req.Lease == nil
	var openAt time.Time // when the run was known to be open; zero if the wait cannot share a request now
	if mayShare {
		c.groupWaiter.waits.Add(1)
		defer c.groupWaiter.waits.Add(-1)
		if time.Since(r.openSince) < firstExplainAfter {
			end, timedOut := r.waitInGroup(ctx, &explainer, r.openSince, longPollTime)
			if res := responseOfEnd(end, withResult); res != nil {
				return res, nil
			}
			if timedOut {
				openAt = r.openSince
			}
		}
	}
	mayCheck := mayShare // a crowded client may check the run, and then wait in a shared request
	wasUnanswered := false
	for {
		if !openAt.IsZero() {
			end, timedOut := r.waitInCrowd(ctx, &explainer, openAt)
			if res := responseOfEnd(end, withResult); res != nil {
				return res, nil
			}
			// The leader sometimes cannot answer for any older run, for example if it is new. After one check, it can.
			mayCheck, wasUnanswered = timedOut || !wasUnanswered, !timedOut
		}
		isCheck := mayCheck && c.groupWaiter.startCheck(ctx)
		req.Timeout = durationpb.New(checkTimeout)
		if !isCheck {
			req.Timeout = durationpb.New(explainer.nextWait(ctx, longPollTime))
		}
		sentAt := time.Now()
		end, err := call(ctx, c, "wait", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.WaitResponse, error) {
			ctx, cancel := context.WithTimeout(ctx, longPollTime+responseMargin)
			defer cancel()
			return messageOf(rpc.API(e).Workflows.Wait(ctx, connect.NewRequest(req)))
		})
		if isCheck {
			c.groupWaiter.finishCheck()
		}
		switch {
		case err != nil:
			return nil, explainer.addReason(ctx, err)
		case end.GetEnded():
			return end, nil
		}
		if !isCheck {
			explainer.start(ctx)
		}
		mayCheck = false
		openAt = time.Time{}
		// Only Wait follows a flow to its next run, or a queued submission to the run that it joins.
		if mayShare && end.GetContinuedBy() == "" && end.GetState() != heddlev1.State_STATE_BLOCKED {
			openAt = sentAt
		}
	}
}

// Watch yields the current status immediately, and again whenever it changes, at most a few times per second. The last
// status contains the outcome. Watch reconnects if the connection breaks. An error ends the iteration.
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
				silence := time.AfterFunc(watchSilence, cancel)
				defer silence.Stop()
				explain := func(err error) error {
					if sctx.Err() != nil && ctx.Err() == nil {
						return connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded)
					}
					return err
				}
				stream, err := rpc.API(e).Workflows.Watch(sctx, connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: r.id}))
				if err != nil {
					return struct{}{}, explain(err)
				}
				defer stream.Close()
				defer cancel() // runs first, or Close would wait for the rest of the stream
				seen := false
				for stream.Receive() {
					seen = true
					silence.Reset(watchSilence)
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
				return struct{}{}, explain(stream.Err())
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

// Cancel cancels the nodes at the given paths, or the whole workflow if there are no paths. Waiting jobs are cancelled
// directly, and running jobs have their context cancelled. Cleanup nodes still run when their dependencies are met.
// Cancelling a finished node has no effect and is not an error. The cancellation of a single job first waits until the
// engine has applied any earlier large change to the run, such as a retry of over 10,000 jobs.
//
// If another run is queued behind this run's unique key ([ConflictRunAgain]), it starts next, and the client logs a
// warning with its ID. You can cancel a queued run as a whole; none of its jobs runs then, including Cleanup nodes.
//
// A cancelled flow runs its undo functions before it finishes. If the flow is stuck, the cancellation may not complete
// until you fix its code; [Run.Get] and [Run.Explain] report this.
func (r *Run) Cancel(ctx context.Context, paths ...string) error {
	return r.cancel(ctx, false, paths)
}

// ForceCancel is like Cancel, but also cancels Cleanup nodes and skips the undo functions of flows, including flows
// inside a workflow. A payment, for example, is not refunded. The flows get the compensation status [MarkUndoSkipped],
// and the forced cancellation is recorded in the audit log.
func (r *Run) ForceCancel(ctx context.Context, paths ...string) error {
	return r.cancel(ctx, true, paths)
}

func (r *Run) cancel(ctx context.Context, force bool, paths []string) error {
	return r.callForPaths(ctx, "cancel", rpc.Repeatable, paths, func(ctx context.Context, e *rpc.Engine, path string) error {
		res, err := rpc.API(e).Workflows.Cancel(ctx, connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: r.id, Path: path, Force: force}))
		if err == nil {
			r.c.logCancelNotes(res.Msg.GetNotes(), "workflow", r.id)
		}
		return err
	})
}

// logCancelNotes logs the engine's warnings about a cancellation.
func (c *Client) logCancelNotes(notes []string, attrs ...any) {
	for _, note := range notes {
		c.cfg.Logger.With(attrs...).Warn("the cancellation may not stop all work", "note", note)
	}
}

// DismissOptions are the settings of [Run.Dismiss] and [Run.Skip]. Several options are merged from left to right.
type DismissOptions struct {
	// Despite is as in [RetryOptions].
	Despite []string
}

// Dismiss marks a failed or cancelled job as succeeded. The result is encoded as JSON and becomes the job's result; nil
// or None means no result. The note, of at most 8 KiB, is stored. A dismissed flow keeps its compensation status; see
// [Run.DismissMark]. To give up an item without starting its later jobs, use [Run.Skip].
//
// The job's failure handlers are skipped if they are still waiting to run; the client logs a warning that names them.
// A batch of handlers that the failure has already started continues.
//
// Dismiss returns ErrRefused if the job is neither failed nor cancelled, or if it is a flow that finished after someone
// chose to skip its undo functions.
//
// Dismiss can also unblock a stuck flow:
//   - To replace the result of a successful child, step or Map job, pass its path and the new result. The path ends
//     with the call's name, as in "invoice", or with the job's 1-based index, as in "resize/3". The flow must be
//     unfinished, and must not have made a call that depends on the old result.
//   - If the flow is stuck because undo functions are missing, pass the flow's path and no result. The flow runs the
//     undo functions that it has, and finishes with [MarkUndoSkipped].
//   - If the flow has stored a [Flow.Since] that its code no longer contains, pass the flow's path and no result. The
//     flow continues without the calls of the new branch. This does not skip any undo function or any later Since.
//
// Dismiss returns ErrRefused if a job of a failure branch is running, or has run and is not in [DismissOptions.Despite].
func (r *Run) Dismiss(ctx context.Context, path string, result any, note string, opts ...DismissOptions) error {
	o := overlay.Merged(opts)
	var body []byte
	if result != nil {
		var err error
		body, err = encode(result)
		if err != nil {
			return invalid(fmt.Errorf("result: %w", err))
		}
	}
	return r.dismiss(ctx, "dismiss", &heddlev1.DismissRequest{Path: path, Result: body, Note: note, Despite: o.Despite})
}

// dismiss completes a request with the run and the calling job, and sends it.
func (r *Run) dismiss(ctx context.Context, op string, req *heddlev1.DismissRequest) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	if req.GetSkip() {
		if err := c.requireUpgradedEngines(ctx, op); err != nil {
			return err
		}
	}
	return r.callForPaths(ctx, op, rpc.OnceOnly, []string{req.GetPath()}, func(ctx context.Context, e *rpc.Engine, path string) error {
		req.WorkflowId, req.Path, req.Lease = r.id, path, r.leaseOfCaller(ctx)
		res, err := messageOf(rpc.API(e).Workflows.Dismiss(ctx, connect.NewRequest(req)))
		for _, warning := range res.GetNotes() {
			c.cfg.Logger.Warn("the dismissal affects other work", "workflow", r.id, "note", warning)
		}
		return err
	})
}

// GiveUp accepts the failures in the node at path, or in the whole run if path is empty. The jobs remain failed, but
// the admin page no longer lists them as problems. If the node has [Node.HoldOnFailure], the hold is released and the
// failure propagates to dependent nodes. GiveUp returns ErrRefused if the node has neither a hold nor a failure.
func (r *Run) GiveUp(ctx context.Context, path string) error {
	return r.callForPaths(ctx, "give up", rpc.Repeatable, []string{path}, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.GiveUp(ctx, connect.NewRequest(&heddlev1.GiveUpRequest{WorkflowId: r.id, Path: path}))
		return err
	})
}

// Seal closes the open batches at the given paths, so that they finish once all their members have finished. Without
// paths, it seals the workflow. A sealed batch cannot be reopened.
func (r *Run) Seal(ctx context.Context, paths ...string) error {
	return r.callForPaths(ctx, "seal", rpc.Repeatable, paths, func(ctx context.Context, e *rpc.Engine, path string) error {
		_, err := rpc.API(e).Workflows.Seal(ctx, connect.NewRequest(&heddlev1.SealRequest{WorkflowId: r.id, Path: path}))
		return err
	})
}

// Pause keeps the jobs of the workflow from starting; running jobs finish. It returns ErrRefused if the workflow has
// finished.
func (r *Run) Pause(ctx context.Context) error {
	return r.callForPaths(ctx, "pause", rpc.Repeatable, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Pause(ctx, connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: r.id}))
		return err
	})
}

// Resume resumes a paused workflow. It returns ErrRefused if the workflow has finished.
func (r *Run) Resume(ctx context.Context) error {
	return r.callForPaths(ctx, "resume", rpc.Repeatable, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Resume(ctx, connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: r.id}))
		return err
	})
}

// Delete deletes a finished workflow and all its data. It returns ErrRefused if the workflow has not finished. For a
// flow that continued as new, it deletes only this run; use [Run.DeleteFlow] to delete all runs.
func (r *Run) Delete(ctx context.Context) error {
	return r.callForPaths(ctx, "delete", rpc.OnceOnly, nil, func(ctx context.Context, e *rpc.Engine, _ string) error {
		_, err := rpc.API(e).Workflows.Delete(ctx, connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: r.id}))
		return err
	})
}

// Append adds nodes to the batch at the given path, and returns ErrRefused if that batch has finished. An empty path
// means the workflow itself, which is reopened if it has finished. The new nodes can depend on each other and, with
// [Existing], on nodes already in the batch. If the client retries the request after a lost response, nothing is added
// twice.
//
// Append is atomic, and has the same size limits as [Then]. If the jobs exceed about 3 MiB, Append returns once they
// are stored, and they are added to their batches in the background.
func (r *Run) Append(ctx context.Context, batch string, fn func(g *Group)) error {
	c, err := r.client()
	if err != nil {
		return err
	}
	target := additionTarget{
		client: c,
		codecs: c.codecs,
		upload: func(part *heddlev1.AppendPartRequest) error {
			part.WorkflowId = r.id
			return c.appendPart(ctx, part)
		},
	}
	graph, err := buildAddition(ctx, target, withHeaders(c.propagatedHeaders(ctx), fn))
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

// appendGraph adds nodes for Run.Append, or for a handler if the request has a lease. The request's key makes it safe to repeat.
func (c *Client) appendGraph(ctx context.Context, req *heddlev1.AppendRequest) error {
	if len(req.GetGraph().GetNodes()) == 0 {
		return nil
	}
	who := clientCaller
	if req.GetLease() != nil {
		who = callerOf(ctx)
	}
	var isTooLarge bool
	_, err := callAs(ctx, c, who, "append", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		_, err := rpc.API(e).Workflows.Append(ctx, connect.NewRequest(req))
		isTooLarge = callerr.IsTooLarge(err)
		return struct{}{}, err
	})
	if isTooLarge {
		return fmt.Errorf("%w%s", err, attempt.LargeAdditionAdvice)
	}
	return err
}
