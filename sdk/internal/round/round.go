// Package round runs one round of a flow: the function from its first line, until it has to wait or
// returns. It gives each call the answer that is stored under its name, gathers the new ones, and sees
// to the end of the flow: its open calls, and its undo functions.
//
// The function and each undo function run on a goroutine of their own, which a call that has to wait
// ends with runtime.Goexit. Only one of them runs at a time, and Run waits for it.
package round

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Round is the state of one round. Only the goroutine of the function may call its methods.
type Round struct {
	ctx    context.Context
	a      *attempt.Attempt
	engine attempt.Flows
	state  *heddlev1.FlowState

	calls  []*Call // by place
	byName map[string]*Call
	counts map[string]int // how often the function has used each name
	mail   map[string]*mailbox
	out    gathered

	clock int64 // the time of new calls
	now   int64 // what the function sees
	began int64
	bytes int // of the arguments and answers that the function has met
	// old counts what shows that an earlier round has come further: calls that this one has not
	// made yet, and answers that it has not read yet and for which that one has waited.
	old  int
	live atomic.Bool

	read     []int32 // places of the answers that were read since the last call
	failures []*Call // those among all that were read which count as used once the flow goes on
	received *Call

	stopping bool
	paused   bool
	unread   bool // the flow has never run, so the round has not read its state, and knows no mail
	undone   bool // the call that marks the undoing exists
	undoing  bool // the function is over, and undo functions make the calls
	undos    []func() error

	entry  uintptr     // where the goroutine of the function has called it
	inStep atomic.Bool // or in the function that fills a batch
	left   atomic.Pointer[exit]
	stray  chan error // a call from another goroutine
	pulse  atomic.Pointer[attempt.Pulse]
	path   func() (*string, error)
}

// exit is why a function has stopped.
type exit struct {
	how    how
	err    error
	result []byte
	round  *heddlev1.Round
}

type how int

const (
	returned how = iota // with err and result
	stopped             // by a cancel, or where the undoing has begun before
	parked              // round says for what; without one, the next round starts at once
	failed              // the attempt, with err; round may be nil
)

// Again is the error by which a function begins anew.
type Again struct {
	Kind string
	Args []byte
	Err  error // the arguments cannot be encoded
}

func (a *Again) Error() string { return fmt.Sprintf("the flow %q is to begin anew", a.Kind) }

// Run is the handler of a flow.
func Run(ctx context.Context, fn func(*Round) ([]byte, error)) ([]byte, error) {
	a := attempt.From(ctx)
	if a == nil || !a.Lease.GetFlow() {
		return nil, attempt.Final(errors.New("the kind is that of a flow, but the job was not submitted as one; submit it with FlowKind.Job, or as flow instead of job"))
	}
	engine, ok := a.Backend.(attempt.Flows)
	if !ok {
		return nil, errors.New("flows cannot run here")
	}
	var state *heddlev1.FlowState
	if first, ok := engine.(interface{ Unread() *heddlev1.FlowState }); ok {
		state = first.Unread()
	}
	unread := state != nil
	if !unread {
		var err error
		if state, err = engine.ReadCalls(ctx); err != nil {
			return nil, err
		}
	}
	r := begin(ctx, a, engine, state)
	r.unread = unread
	x := r.finish(r.run(func() ([]byte, error) { return fn(r) }))
	a.Left = &attempt.Left{Round: x.round, Parked: x.how == parked, Err: x.err}
	return x.result, x.err
}

func begin(ctx context.Context, a *attempt.Attempt, engine attempt.Flows, state *heddlev1.FlowState) *Round {
	stored := state.GetCalls()
	r := &Round{
		ctx: ctx, a: a, engine: engine, state: state, stopping: state.GetStopping(), stray: make(chan error, 1),
		calls: make([]*Call, len(stored)), byName: make(map[string]*Call, len(stored)), counts: map[string]int{},
		clock: state.GetNowUs(), began: min(a.Lease.GetRunAtUs(), state.GetNowUs()),
	}
	r.out.writes, r.out.publishedSum = state.GetWrites(), state.GetPublishedSum()
	r.path = sync.OnceValues(func() (*string, error) { return engine.Path(ctx) })
	all := make([]Call, len(stored))
	for i, c := range stored {
		all[i] = Call{Call: c, r: r}
		r.calls[i] = &all[i]
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
			r.undone, all[i].reached = true, true
			continue // no call of the function finds it, whatever its name
		}
		r.byName[c.GetName()] = &all[i]
		if r.old++; c.GetAwaited() {
			r.old++
		}
	}
	if len(stored) > 0 {
		r.began = stored[0].GetFlowBeganUs()
	}
	r.now = r.began
	r.live.Store(r.old == 0)
	r.sortMail()
	if a.Lease.GetOptions().GetHeartbeatTimeout().AsDuration() > 0 {
		a.Progress = func(done, total int64, note string) {
			if p := r.pulse.Load(); p != nil {
				p.Progress(done, total, note)
			}
		}
	}
	return r
}

// run calls a function on a goroutine of its own, and returns why it has stopped.
func (r *Round) run(fn func() ([]byte, error)) *exit {
	r.left.Store(nil)
	done := make(chan *exit, 1)
	go func() {
		var x *exit
		defer func() {
			p := recover()
			if left := r.left.Load(); left != nil { // whatever deferred functions have done since
				x = left
			} else if x == nil {
				x = &exit{how: failed, err: attempt.Recovered(p)}
			}
			r.left.Store(x)
			done <- x
		}()
		result, err := r.call(fn)
		x = &exit{result: result, err: err}
	}()
	var err error
	select {
	case x := <-done:
		select {
		case err = <-r.stray:
		default:
			return x
		}
	case err = <-r.stray: // the function may be waiting for that goroutine, for ever
	}
	x := &exit{how: failed, err: err}
	r.left.Store(x)
	return x
}

// call notes how the stack of the function's goroutine begins, and calls the function.
//
//go:noinline
func (r *Round) call(fn func() ([]byte, error)) ([]byte, error) {
	var pc [1]uintptr
	runtime.Callers(2, pc[:])
	atomic.StoreUintptr(&r.entry, pc[0])
	return fn()
}

// enter begins every call. It returns only to the goroutine of a function that is still running.
func (r *Round) enter() {
	if r.left.Load() != nil {
		runtime.Goexit()
	}
	var misuse error
	if r.inStep.Load() {
		misuse = errors.New("the flow has made a call inside a step or while it was filling a batch; later rounds skip those, so make the call before or after")
	} else if !slices.Contains(callers(make([]uintptr, 32)), atomic.LoadUintptr(&r.entry)) {
		misuse = errors.New("the flow has made a call from another goroutine; to do things side by side, Start several jobs and then Get their results")
	}
	if misuse != nil {
		select {
		case r.stray <- attempt.Recovered(misuse):
		default:
		}
		runtime.Goexit()
	}
}

// callers returns the whole stack of its caller.
func callers(pcs []uintptr) []uintptr {
	for {
		if n := runtime.Callers(2, pcs); n < len(pcs) {
			return pcs[:n]
		}
		pcs = make([]uintptr, 4*len(pcs))
	}
}

// mayAct refuses new work in a deferred function while the function panics. The flow will try again, so what
// that function gives up or undoes is still needed.
func (r *Round) mayAct() {
	for _, pc := range callers(make([]uintptr, 32)) {
		if f := runtime.FuncForPC(pc - 1); f != nil && f.Name() == "runtime.gopanic" {
			r.leave(&exit{how: failed, err: attempt.Recovered("the function of the flow has panicked, and a deferred function has then made a call")})
		}
	}
}

// leave ends the function. It does not return.
func (r *Round) leave(x *exit) {
	r.left.CompareAndSwap(nil, x)
	runtime.Goexit()
}

// leaveIf ends the function if x is not nil.
func (r *Round) leaveIf(x *exit) {
	if x != nil {
		r.leave(x)
	}
}

// Misfit fails the attempt, and stores nothing: the code has to be changed. It does not return.
func (r *Round) Misfit(format string, args ...any) {
	r.leave(&exit{how: failed, err: errors.New(fmt.Sprintf(format, args...))}) //nolint:staticcheck // what the arguments wrap must not steer the attempt
}

// halted reports whether the function may only read what is stored.
func (r *Round) halted() bool { return (r.stopping || r.undone) && !r.undoing }

// Undo registers a function that undoes work.
func (r *Round) Undo(fn func() error) {
	r.enter()
	switch {
	case fn == nil:
		r.Misfit("Undo: the function is nil")
	case r.undoing:
		r.Misfit("Undo was called by an undo function; register all of them in the function of the flow")
	}
	r.undos = append(r.undos, fn)
}

// Now is the time of the newest answer that the function has read, in microseconds.
func (r *Round) Now() int64 { return r.now }

// Args returns the arguments of the function. first are those of the job.
func (r *Round) Args(first []byte) []byte {
	if r.state.Again != nil {
		return r.state.Again
	}
	return first
}

// Context is that of the handler.
func (r *Round) Context() context.Context { return r.ctx }

// MaxBody is the most bytes that the engine takes as arguments or a result.
func (r *Round) MaxBody() int { return int(r.state.GetMaxBody()) }

// Live reports whether the function has come further than any round before.
func (r *Round) Live() bool { return r.live.Load() }

// Path returns that of the flow in its run.
func (r *Round) Path() string {
	path, err := r.path()
	if err == nil && path != nil {
		return *path
	}
	if err == nil {
		err = errors.New("the flow has no path, because it or a batch around it has no name; give each of them a Name")
	}
	if r.inStep.Load() {
		panic(err)
	}
	r.leave(&exit{how: failed, err: err})
	return ""
}

// finish turns the end of the function into that of the round.
func (r *Round) finish(x *exit) *exit {
	if x.how == parked || x.how == failed {
		return x
	}
	var again *Again
	if errors.As(x.err, &again) {
		if kind := r.a.Lease.GetKind(); again.Err != nil || flow.Prefix+again.Kind != kind || len(again.Args) > r.MaxBody() {
			return &exit{how: failed, err: again.fault(kind, r.MaxBody())}
		}
		x = &exit{}
		if r.stopping {
			x.how = stopped
		}
	}
	if x.how == returned && x.err == nil && !r.undone {
		return r.succeed(x.result, again)
	}
	r.undoing = true
	why := r.reason(x)
	// Once the undoing has begun, only its own calls are open, and the undo functions say what to wait for.
	if !r.undone || len(r.undos) == 0 {
		if wait := r.settle(func(c *Call) bool { return !c.GetUndo() }); wait != nil {
			return wait
		}
	}
	if len(r.undos) > 0 {
		switch u := r.undo(); {
		case u.how == parked || u.how == failed:
			return u
		case u.err != nil:
			why = &attempt.Control{Ending: why.Ending, Err: fmt.Errorf("%w; undoing the work has failed too: %s", why.Err, attempt.TextOf(u.err))}
		}
		if wait := r.settle(isEndless); wait != nil {
			return wait
		}
	}
	return r.report(&exit{err: why})
}

func (a *Again) fault(kind string, most int) error {
	switch {
	case a.Err != nil:
		return fmt.Errorf("the arguments for Again cannot be encoded: %v", a.Err)
	case len(a.Args) > most:
		return fmt.Errorf("the arguments for Again have %d bytes, but at most %d are allowed; keep the state elsewhere, and pass a key", len(a.Args), most)
	}
	return fmt.Errorf("%s has returned Again of the kind %q; a flow can only begin anew as its own kind", kind, a.Kind)
}

// isEndless reports whether a call may never end once the function has: a question, or a batch that nobody fills any more.
func isEndless(c *Call) bool {
	return c.GetType() == heddlev1.CallType_CALL_TYPE_APPROVAL || c.GetFilling()
}

// succeed ends the flow once its children have.
func (r *Round) succeed(result []byte, again *Again) *exit {
	if wait := r.settle(isEndless); wait != nil {
		return wait
	}
	if len(result) > r.MaxBody() {
		result = attempt.LostResult(fmt.Sprintf("the result has %d bytes, but at most %d are allowed", len(result), r.MaxBody()))
	}
	x := r.report(&exit{result: result})
	if again != nil && x.how == returned {
		x.round.Again = append([]byte{}, again.Args...)
	}
	return x
}

// reason is the error with which a flow ends that has not succeeded.
func (r *Round) reason(x *exit) *attempt.Control {
	ending, text := heddlev1.Ending_ENDING_FAILED_NO_RETRY, x.err
	switch c := attempt.ControlOf(x.err); {
	case r.state.GetOverdue():
		text = errors.New("deadline exceeded")
	case r.stopping:
		if ending = heddlev1.Ending_ENDING_CANCELLED; text == nil {
			text = errors.New("the flow was cancelled")
		}
	case x.err == nil:
		text = errors.New("the flow has undone its work; to run all of it again, retry it with fresh")
	case c != nil && c.Ending == heddlev1.Ending_ENDING_CANCELLED:
		ending = c.Ending
	}
	return &attempt.Control{Ending: ending, Err: text}
}

// settle cancels the open nodes that cancels picks. It returns nil if none is open, and else the exit that waits for one.
func (r *Round) settle(cancels func(*Call) bool) *exit {
	var last *Call
	var doomed []*Call
	for _, c := range r.calls {
		if !c.Running() || r.undone && !c.GetUndo() {
			continue
		}
		if cancels(c) {
			doomed = append(doomed, c)
		}
		if last == nil || len(doomed) == 0 || doomed[len(doomed)-1] == c {
			last = c
		}
	}
	if last == nil {
		return nil
	}
	if x := r.cancel(doomed...); x != nil {
		return x
	}
	return r.park([]*Call{last}, nil, 0)
}

// undo runs the undo functions, the last one first, until one does not return nil.
func (r *Round) undo() *exit {
	if !r.undone {
		for _, c := range r.calls {
			if c.failed() && !c.GetUsed() {
				c.edit().Used = true
			}
		}
		mark := r.add(r.number("undo"), heddlev1.CallType_CALL_TYPE_UNDO)
		mark.Outcome, mark.EndedUs, r.undone = heddlev1.Outcome_OUTCOME_SUCCEEDED, r.clock, true
		r.read = append(r.read, mark.GetPlace())
	} else if i := slices.IndexFunc(r.calls, func(c *Call) bool { return c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO }); i >= 0 {
		r.number("undo")
		r.read = append(r.read[:0], int32(i))
	}
	for _, fn := range slices.Backward(r.undos) {
		if x := r.run(func() ([]byte, error) { return nil, fn() }); x.how != returned || x.err != nil {
			return x
		}
	}
	return &exit{}
}
