package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Bounds of one Submit call that carries several submissions.
const (
	groupCount = 1000
	groupBytes = rpc.PartBytes - 16<<10 // one request, also through a proxy
	// groupFlights is how many such calls are under way at most. A second one
	// starts only when groupWorth submissions are waiting, or a call's bytes.
	groupFlights = 4
	groupWorth   = 250
	// submitPatience is how long an engine may take over a group before the next
	// one is asked.
	submitPatience = 10 * time.Second
)

// Submit stores a job or a workflow. If it returns nil, all of it exists; a
// workflow is never stored in part. Mistakes in the graph are returned
// together, before anything is sent: test for them with [ErrInvalid]. A cycle
// is reported as a [*CycleError].
//
// A graph may have up to 1,100,000 nodes unless the engine was started with
// another limit (engine --max-nodes). Batches may be nested up to 100 deep.
//
// Submits from several goroutines are sent together. A call that is retried
// after a lost answer submits nothing twice. If Submit fails with
// [ErrUnavailable], or because ctx ended, the workflow may exist all the same:
// to be able to repeat the call safely, set WorkflowOptions.ID.
func (c *Client) Submit(ctx context.Context, w Work) (*Run, error) {
	return c.submit(ctx, w)
}

// SubmitAll submits several jobs and workflows in as few calls as possible.
// Each of them is stored completely or not at all. The runs are in the order of
// the works. If one was refused, its run is nil, and the joined error says why.
func (c *Client) SubmitAll(ctx context.Context, works ...Work) ([]*Run, error) {
	runs := make([]*Run, len(works))
	errs := make([]error, len(works))
	if len(c.cfg.Middleware) > 0 {
		// Middleware sees works one by one; together they still travel.
		var (
			wg     sync.WaitGroup
			panics = make(chan string, len(works))
			limit  = make(chan struct{}, groupCount)
		)
		for i, w := range works {
			limit <- struct{}{}
			wg.Go(func() {
				defer func() {
					if p := recover(); p != nil { // for the caller, who may catch it
						panics <- fmt.Sprintf("work %d: %v\n\n%s", i, p, debug.Stack())
					}
					<-limit
				}()
				runs[i], errs[i] = c.submit(ctx, w)
			})
		}
		wg.Wait()
		if len(panics) > 0 {
			panic(<-panics)
		}
		return runs, joinNumbered(errs)
	}
	pending := make([]*submission, len(works))
	for i, w := range works {
		pending[i], errs[i] = c.prepare(ctx, w)
	}
	c.submitter.put(pending...)
	for i, s := range pending {
		if s != nil {
			errs[i] = c.submitter.wait(ctx, s)
		}
		if errs[i] == nil {
			runs[i] = s.run(c)
		}
	}
	return runs, joinNumbered(errs)
}

func joinNumbered(errs []error) error {
	var all []error
	for i, err := range errs {
		if err != nil {
			all = append(all, fmt.Errorf("work %d: %w", i, err))
		}
	}
	return errors.Join(all...)
}

// submitOne is Submit without middleware.
func (c *Client) submitOne(ctx context.Context, w Work) (*Run, error) {
	if job, isJob := w.(Job); isJob && job.post != nil {
		return job.post(ctx)
	}
	s, err := c.prepare(ctx, w)
	if err != nil {
		return nil, err
	}
	c.submitter.put(s)
	if err := c.submitter.wait(ctx, s); err != nil {
		return nil, err
	}
	return s.run(c), nil
}

// submission waits to travel with others, or has travelled alone in a stream.
type submission struct {
	id   string
	how  string // it got its run
	msg  *heddlev1.Submission
	size int
	// opened is when it was first sent; zero if the answer does not say that the run is open.
	opened time.Time
	// taken by a flight, or back by its caller; guarded by the submitter.
	taken bool
	sent  bool // at least once; the flight's
	done  chan struct{}
	err   error                 // of the engine's answer; valid once done is closed
	tried atomic.Pointer[error] // why it is not answered yet
}

func (s *submission) run(c *Client) *Run {
	return &Run{c: c, id: s.id, submitted: cmp.Or(s.how, "created"), opened: s.opened}
}

// prepare encodes a work. What does not fit in one message is streamed at once.
func (c *Client) prepare(ctx context.Context, w Work) (*submission, error) {
	if ctx == nil {
		return nil, fmt.Errorf("submit: %w", invalid(errNoContext))
	}
	msg, err := newSubmission(ctx, c, w)
	if err != nil {
		return nil, err
	}
	if err := c.askKeys(ctx, msg); err != nil {
		return nil, err
	}
	noteOrigin(ctx, msg)
	s, err := c.pack(ctx, w, msg, mayWait(msg))
	if errors.Is(err, ErrRefused) && msg.GetHeaders()[header.Origin] != "" {
		return c.pack(ctx, w, msg, true) // a successor has to wait, which a stream cannot
	}
	return s, err
}

// pack adds the graph of a work to its message, or streams it unless it has to stay whole.
func (c *Client) pack(ctx context.Context, w Work, msg *heddlev1.Submission, whole bool) (*submission, error) {
	s := &submission{id: msg.GetId(), msg: msg, done: make(chan struct{})}
	if wf, ok := w.(*Workflow); ok && whole {
		graph, err := wf.Group.whole()
		if err != nil {
			return nil, err
		}
		msg.Work = &heddlev1.Submission_Graph{Graph: graph}
	} else if ok {
		var streaming *submitStream
		e := c.engines.Current.Load()
		defer func() { // also when the sequence panics
			if streaming != nil {
				streaming.cancel()
			}
		}()
		err := wf.Group.encode(func(chunk *heddlev1.Graph, last bool) error {
			if streaming == nil && last {
				msg.Work = &heddlev1.Submission_Graph{Graph: chunk}
				return nil
			}
			if streaming == nil {
				streaming = openStream(ctx, e, wf, s, false)
			}
			return streaming.send(chunk, last)
		})
		if streaming != nil {
			err = streaming.finish(err)
			if err == nil {
				s.taken = true
				close(s.done)
				return s, nil
			}
			if faulty(err) {
				return nil, err
			}
			if errors.Is(err, rpc.ErrResendInParts) || rpc.CanRetry(rpc.TimeoutAsUnavailable(ctx, err), rpc.Repeatable) && ctx.Err() == nil && c.cfg.RetryFor > 0 {
				if !errors.Is(err, rpc.ErrResendInParts) {
					c.leave(e, err)
				}
				err = c.restream(ctx, wf, s)
				if err == nil {
					s.taken = true
					close(s.done)
					return s, nil
				}
				return nil, err
			}
			return nil, fromStream(e.WithAddress(err))
		}
		if err != nil {
			return nil, err
		}
	}
	s.size = proto.Size(msg)
	return s, nil
}

// submitter sends the submissions of concurrent callers together: what arrives
// while a call is under way goes with the next one.
type submitter struct {
	c *Client

	mu      sync.Mutex
	queue   []*submission
	bytes   int
	flights int
}

// put queues submissions and makes sure that someone sends them. Nil ones, and
// those that travelled in a stream, are passed over.
func (q *submitter) put(subs ...*submission) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range subs {
		if s == nil || s.taken {
			continue
		}
		q.queue = append(q.queue, s)
		q.bytes += s.size
	}
	for len(q.queue) > 0 && (q.flights == 0 || q.flights < groupFlights && (len(q.queue) >= groupWorth || q.full())) {
		q.flights++
		go q.fly()
		if !q.full() {
			break
		}
	}
}

func (q *submitter) full() bool { return len(q.queue) >= groupCount || q.bytes >= groupBytes }

// wait waits for the answer. Who gives up takes the submission back if nobody
// has sent it yet.
func (q *submitter) wait(ctx context.Context, s *submission) error {
	select {
	case <-s.done:
		return s.err
	default:
	}
	select {
	case <-s.done:
		return s.err
	case <-ctx.Done():
	}
	q.mu.Lock()
	if !s.taken {
		s.taken = true // passed over when its turn comes
	}
	q.mu.Unlock()
	if tried := s.tried.Load(); tried != nil {
		return callerr.ContextEnded(ctx, "submit", *tried)
	}
	return fmt.Errorf("submit: %w", ctx.Err())
}

// fly sends group after group until nothing waits.
func (q *submitter) fly() {
	for {
		q.board()
		group := q.take()
		if len(group) == 0 {
			return
		}
		q.send(group)
	}
}

// board lets callers that are about to submit get onto this flight: those whom
// the one before has just answered would else find it gone, and every other
// call would carry next to nothing.
func (q *submitter) board() {
	for before := -1; ; {
		q.mu.Lock()
		n := len(q.queue)
		full := q.full()
		q.mu.Unlock()
		if n <= before || full {
			return
		}
		before = n
		runtime.Gosched()
	}
}

// take gives the next group; with none left the flight is over.
func (q *submitter) take() []*submission {
	q.mu.Lock()
	defer q.mu.Unlock()
	var (
		group []*submission
		bytes int
		n     int
	)
	for n < len(q.queue) && len(group) < groupCount {
		s := q.queue[n]
		if len(group) > 0 && bytes+s.size > groupBytes {
			break
		}
		n++
		q.bytes -= s.size
		if s.taken {
			continue
		}
		s.taken = true
		group = append(group, s)
		bytes += s.size
	}
	clear(q.queue[:n])
	q.queue = q.queue[n:]
	if len(q.queue) == 0 {
		q.queue = nil
	}
	if len(group) == 0 {
		q.flights--
	}
	return group
}

// send submits a group and answers its callers. It is not bound to the context
// of any of them, but to the time for which calls are repeated.
func (q *submitter) send(group []*submission) {
	left, began := group, time.Now()
	_, err := call(context.Background(), q.c, "submit", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (none struct{}, err error) {
		defer func() {
			if err != nil {
				tried := e.WithAddress(err)
				for _, s := range left {
					s.tried.Store(&tried)
				}
			}
		}()
		ctx, cancel := context.WithTimeout(ctx, submitPatience)
		defer cancel()
		req := &heddlev1.SubmitRequest{Submissions: make([]*heddlev1.Submission, len(left))}
		for i, s := range left {
			s.msg.Repeat = s.sent
			if !s.sent {
				s.sent, s.opened = true, began
			}
			req.Submissions[i] = s.msg
		}
		res, err := rpc.API(e).Workflows.Submit(ctx, connect.NewRequest(req))
		switch {
		case err != nil && ctx.Err() != nil:
			return struct{}{}, connect.NewError(connect.CodeUnavailable, fmt.Errorf("no answer within %v", submitPatience))
		case err != nil:
			return struct{}{}, err
		}
		results := res.Msg.GetResults()
		if len(results) != len(left) {
			return struct{}{}, connect.NewError(connect.CodeInternal, fmt.Errorf("%d answers to %d submissions", len(results), len(left)))
		}
		var later []*submission
		for i, s := range left {
			if results[i].GetCode() == connect.CodeUnavailable.String() {
				later = append(later, s)
				continue
			}
			s.answer(results[i])
		}
		left = later
		if len(left) > 0 {
			return struct{}{}, connect.NewError(connect.CodeUnavailable, errors.New("the engine did not accept some of the submissions"))
		}
		return struct{}{}, nil
	})
	if err == nil {
		return
	}
	// One that no engine can take must not spoil the others' answer.
	if len(left) > 1 && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrDenied) {
		for i := range left {
			q.send(left[i : i+1])
		}
		return
	}
	for _, s := range left {
		s.err = err
		if callerr.IsTooLarge(err) {
			s.err = fmt.Errorf("%w: %s", err, s.largest())
		}
		close(s.done)
	}
}

// largest names the job with the most arguments.
func (s *submission) largest() string {
	job, where := flow.Spec(s.msg), "job "
	for i, n := range s.msg.GetGraph().GetNodes() {
		if spec := flow.Spec(n); spec != nil && (job == nil || len(spec.GetArgs()) > len(job.GetArgs())) {
			job, where = spec, fmt.Sprintf("node %d ", i+1)
			if n.GetName() != "" {
				where = fmt.Sprintf("node %q ", n.GetName())
			}
		}
	}
	return fmt.Sprintf("%sof kind %q has %d bytes of arguments", where, job.GetKind(), len(job.GetArgs()))
}

func (s *submission) answer(r *heddlev1.SubmitResult) {
	if code := r.GetCode(); code != "" {
		s.err = callerr.FromCode("submit", code, r.GetMessage())
	} else if s.how = r.GetSubmitted(); s.how != "" {
		s.id = r.GetId()
	}
	if !r.GetOpen() {
		s.opened = time.Time{}
	}
	s.msg = nil
	close(s.done)
}
