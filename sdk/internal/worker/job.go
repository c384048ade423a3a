package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/ownrun"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/outbox"
)

// maxError is how much of an error's text is reported.
const maxError = 32 << 10

// job is a lease the worker holds: a handler that runs, or a report that is not
// acknowledged. It is also the root of its handler's context, which spares
// allocations: it carries the attempt and the values of Run's context.
type job struct {
	attempt.Attempt
	told atomic.Pointer[outbox.JobBuffer] // nil: the handler has told nothing
	attempt.Context
	s     *session
	key   leaseKey
	start time.Time

	limited context.Context    // the context with the timeout; nil: none
	stop    context.CancelFunc // of the timeout
	pulse   *attempt.Watchdog  // of the heartbeat timeout; nil: none

	// Of a flow: the engine's clock when the round read its calls, and the worker's.
	read       int64
	readAt     time.Time
	maxBody    int32
	keepsNotes bool // as the poll has announced it

	// guarded by the worker's mutex
	running bool // its handler has not returned and is not given up

	// set when the job is handed to the reports
	report *heddlev1.AttemptReport
	first  heddlev1.AttemptReport // its place, but for the report after a refused one
	ended  time.Time
	size   int
	faulty bool   // the engine refused the first report
	putOff string // why the report has to be sent again, if it is the first of its call
}

var _ context.Context = (*job)(nil)

// Deadline: the root of the context has none.
func (j *job) Deadline() (time.Time, bool) { return time.Time{}, false }

// Value gives the attempt, else what the context of Run carries.
func (j *job) Value(key any) any {
	if key == attempt.ContextKey {
		return &j.Attempt
	}
	if key == ownrun.Key {
		return j
	}
	return j.Context.Value(key)
}

// newJob makes the job of a lease (w.mu is held).
func newJob(s *session, l *heddlev1.Lease, now time.Time) *job {
	j := &job{s: s, key: keyOf(l.GetWorkflowId(), l.GetNode(), l.GetLease()), start: now, running: true}
	j.Attempt = attempt.Attempt{Lease: l, Session: s.id, Backend: j, BaseLogger: s.w.log, NoJobLogs: s.w.cfg.NoJobLogs, ReplaceLogAttr: s.w.cfg.ReplaceLogAttr}
	j.Base = s.w.base
	if l.GetFlow() { // its limits apply to each step
		return j
	}
	if limit, over := attempt.TimeLimit(l); limit > 0 {
		j.limited, j.stop = context.WithTimeoutCause(j, limit, over)
	}
	if d := l.GetOptions().GetHeartbeatTimeout().AsDuration(); d > 0 {
		j.pulse = attempt.NewWatchdog(d, j.Cancel)
		j.OnProgress = j.pulse.Progress
	}
	return j
}

// run runs the handler.
func (j *job) run() {
	w := j.s.w
	h := w.cfg.Handlers[j.Lease.GetKind()]
	if h == nil {
		j.done(attempt.Output{Err: fmt.Errorf("no handler for kind %q on worker %q", j.Lease.GetKind(), w.cfg.Name)})
		return
	}
	ctx := j.limited
	if ctx == nil {
		ctx = j
	}
	j.Run(ctx, h, j.done)
}

// done takes in what the attempt came to.
func (j *job) done(answer attempt.Output) {
	cause := j.Cause()
	if j.limited != nil {
		cause = context.Cause(j.limited)
	}
	end, round := j.EndOf(&answer, cause)
	if j.pulse != nil {
		j.pulse.Stop()
	}
	if t := j.told.Load(); t != nil {
		t.End()
	}
	if j.stop != nil {
		j.stop()
	}
	j.Cancel(nil)
	var r *heddlev1.AttemptReport
	if !end.LeaseLost {
		r = &j.first
		r.WorkflowId, r.Node, r.Lease = j.Lease.GetWorkflowId(), j.Lease.GetNode(), j.Lease.GetLease()
		r.Ending, r.Result, r.Error, r.Then = end.Ending, answer.Result, errorText(end.Error), answer.Then
		r.Steps, r.Done, r.Round = j.UsedSteps(), j.TriedToFinishInTx(), round
		if left := j.RoundResult; left != nil && round == nil {
			r.CutOff, r.Undos = left.CutOff, left.Undos
		} else if !j.Lease.GetFlow() {
			r.CutOff = end.Ending == heddlev1.Ending_ENDING_RELEASED // the stop has interrupted it somewhere
		}
		if end.Delay > 0 {
			r.After = durationpb.New(end.Delay)
			r.Throttled = end.Throttled
		}
	}
	if end.Failed() {
		j.s.w.attemptFailed(j, end, answer.Err, cause)
	}
	j.s.w.finish(j, r)
}

// finish frees the slot of a handler that returned and hands its report on; nil:
// nobody wants one.
func (w *worker) finish(j *job, r *heddlev1.AttemptReport) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !j.running {
		return // given up at the stop: its job was returned
	}
	w.release(j)
	if r == nil {
		j.s.drop(j)
	} else {
		w.put(j, r)
	}
	w.wakePolls()
}

// wakePolls makes the present session look for free slots (w.mu is held).
func (w *worker) wakePolls() {
	if s := w.session; s != nil && len(s.polls) < pollsAtOnce {
		s.signal()
	}
}

// release frees the slot of a job (w.mu is held).
func (w *worker) release(j *job) {
	j.running = false
	w.running--
	if w.running == 0 {
		for _, c := range w.idle {
			close(c)
		}
		w.idle = nil
	}
}

// put queues a report (w.mu is held).
func (w *worker) put(j *job, r *heddlev1.AttemptReport) {
	j.report = r
	j.ended = time.Now()
	r.RanUs = j.ended.Sub(j.start).Microseconds()
	j.size = 96 + len(r.Result) + len(r.Error)
	if r.Then != nil {
		j.size += proto.Size(r.Then)
	}
	if r.Round != nil {
		j.size += proto.Size(r.Round)
	}
	w.reports.add(j)
}

// whenIdle is closed once no handler runs.
func (w *worker) whenIdle() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := make(chan struct{})
	if w.running == 0 {
		close(c)
	} else {
		w.idle = append(w.idle, c)
	}
	return c
}

// Results reads results in the scope of the job.
func (j *job) Results(ctx context.Context, path string, each func(*heddlev1.ResultsResponse) error) error {
	return j.s.w.cfg.Results(ctx, &heddlev1.ResultsRequest{WorkflowId: j.WorkflowID(), FromNode: j.Lease.GetNode(), Path: path}, each)
}

// Append adds nodes to the job's batch under its lease.
func (j *job) Append(ctx context.Context, key string, graph *heddlev1.Graph) error {
	return j.s.w.cfg.Append(ctx, &heddlev1.AppendRequest{WorkflowId: j.WorkflowID(), Graph: graph, Key: key, Lease: j.LeaseRef()})
}

// AppendTo implements ownrun.Job.
func (j *job) AppendTo(ctx context.Context, batch, key string, graph *heddlev1.Graph) error {
	return j.s.w.cfg.Append(ctx, &heddlev1.AppendRequest{WorkflowId: j.WorkflowID(), Batch: batch, Graph: graph, Key: key, Lease: j.LeaseRef()})
}

// ContinueWith implements ownrun.Job.
func (j *job) ContinueWith(graph *heddlev1.Graph) {
	j.ThenGraph = func() (*heddlev1.Graph, error) { return graph, nil }
}

// errorText makes a text that the wire and the database take.
func errorText(text string) string {
	if len(text) > maxError {
		text = text[:maxError] + "\n(cut)"
	}
	return textcut.ForPostgres(text)
}

var errGivenUp = errors.New("the handler did not return when the worker stopped")
