// Package round runs one round of a flow: the function from its first line, until it has to wait or
// returns. It gives each call the answer that is stored under its name, gathers the new ones, and sees
// to the end of the flow: its open calls, and its undo functions. It also notices code that no longer
// fits what the flow has stored: see "Releases" in engine/DESIGN.md.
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
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Round is the state of one round. Only the goroutine of the function may call its methods.
type Round struct {
	ctx    context.Context
	a      *attempt.Attempt
	engine attempt.FlowBackend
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

	at         position
	strictKind bool
	hasSince   bool // the flow has taken the new branch of a Since
	// argsGaps is how the flow's arguments differed from their type at the first read.
	argsGaps *heddlev1.FieldGaps

	// received is the call of the last message, and hasReplied is true once the function has replied to that.
	received   *Call
	hasReplied bool
	// owedRejection is that call if the flow has rejected its message, and the function has yet to do so again.
	owedRejection *Call

	stopping bool
	paused   bool
	unread   bool // the flow has never run, so the round has not read its state, and knows no mail
	undone   bool // the call that marks the undoing exists
	undoing  bool // the function is over, and undo functions make the calls

	undos          []undoFunction
	owed           *heddlev1.Undos // as stored
	startOfUndoing *heddlev1.Call  // nil unless undone is set
	// undoCalls are the stored calls of undo functions, by their names with and without the number.
	undoCalls          map[string][]*Call
	unreachedUndoCalls int
	undoHasSince       bool             // one of them is the marker of a Since
	undoCounts         map[string]int32 // how often undo functions have used each name

	// stepNotStored is true while a step may have had its effect, and its call does not say so.
	stepNotStored bool
	hasRunStep    bool
	// abandoned is true if the round has ended without waiting for its function.
	abandoned bool
	// checks is true in a test that looks for the mistakes which a single round hides.
	checks  bool
	preview *preview // nil: the round is real

	inStep atomic.Bool // or in the function that fills a batch
	left   atomic.Pointer[exit]
	stray  chan error // a call from another goroutine
	pulse  atomic.Pointer[attempt.Watchdog]
	path   func() (*string, error)
}

// exit is why a function has stopped.
type exit struct {
	how    how
	err    error
	result []byte
	round  *heddlev1.Round
	// newCall is the call at which the function was stopped, if no round has made it before.
	newCall string
}

type how int

const (
	returned how = iota // with err and result
	stopped             // by a cancel, or where the undoing has begun before
	parked              // round says for what; without one, the next round starts at once
	failed              // the attempt, with err; round may be nil
	stuck               // the attempt, with err, through a fault of the code; nothing is stored
)

// earlierEngineDelay is how long a round waits that an engine without flows has handed out as a job.
const earlierEngineDelay = 5 * time.Second

// Run is the handler of a flow. With strict, the flow does nothing new while stored calls lie ahead.
func Run(ctx context.Context, strict bool, fn func(*Round) ([]byte, error)) ([]byte, error) {
	a := attempt.From(ctx)
	if a == nil || !a.Lease.GetFlow() {
		return nil, notLeasedAsFlow(a)
	}
	engine, ok := a.Backend.(attempt.FlowBackend)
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
		state, err = engine.ReadCalls(ctx)
		if err != nil {
			return nil, err
		}
	}
	r := begin(ctx, a, engine, state)
	r.unread, r.strictKind = unread, strict
	x := r.finish(r.run(func() ([]byte, error) { return fn(r) }))
	if r.preview != nil {
		r.foundExit(x)
	}
	a.RoundResult = &attempt.RoundResult{Round: x.round, Parked: x.how == parked, Err: x.err}
	if !r.abandoned { // else the function may still be running
		a.RoundResult.CutOff = r.stepNotStored
		if state.GetKeepsNotes() {
			a.RoundResult.Undos = new(int32(len(r.undos)))
		}
	}
	return x.result, x.err
}

// notLeasedAsFlow returns the end of an attempt whose lease does not say that the job is a flow. An engine that
// does not know flows never says so. The round is then given back, because a final error would skip the undoing.
func notLeasedAsFlow(a *attempt.Attempt) error {
	if a != nil {
		if engine, ok := a.Backend.(interface{ KnowsFlows() bool }); ok && !engine.KnowsFlows() {
			return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: earlierEngineDelay, Err: errors.New("the leader does not know flows; upgrade all engines")}
		}
	}
	return attempt.NoRetry(errors.New("the kind is that of a flow, but the job was not submitted as one; submit it with FlowKind.Job, or as flow instead of job"))
}

func begin(ctx context.Context, a *attempt.Attempt, engine attempt.FlowBackend, state *heddlev1.FlowState) *Round {
	stored := state.GetCalls()
	r := &Round{
		ctx: ctx, a: a, engine: engine, state: state, stopping: state.GetStopping(), stray: make(chan error, 1),
		calls: make([]*Call, len(stored)), byName: make(map[string]*Call, len(stored)), counts: map[string]int{},
		clock: state.GetNowUs(), began: min(a.Lease.GetRunAtUs(), state.GetNowUs()), owed: state.GetUndos(),
	}
	r.preview, _ = engine.(*preview)
	if test, ok := engine.(interface{ ChecksFlows() bool }); ok {
		r.checks = test.ChecksFlows()
	}
	r.out.writes, r.out.publishedSum = state.GetWrites(), state.GetPublishedSum()
	r.path = sync.OnceValues(func() (*string, error) { return engine.Path(ctx) })
	all := make([]Call, len(stored))
	for i, c := range stored {
		all[i] = Call{Call: c, r: r}
		r.calls[i] = &all[i]
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
			r.undone, r.startOfUndoing, all[i].reached = true, c, true
			continue // no call of the function finds it, whatever its name
		}
		r.byName[c.GetName()] = &all[i]
		r.hasSince = r.hasSince || c.GetType() == heddlev1.CallType_CALL_TYPE_SINCE
		if c.GetUndo() {
			r.indexUndoCall(&all[i])
		}
		r.old++
		if c.GetAwaited() {
			r.old++
		}
	}
	r.at = newPosition(r.calls)
	if len(stored) > 0 {
		r.began = stored[0].GetFlowBeganUs()
	}
	r.now = r.began
	r.live.Store(r.old == 0)
	r.sortMail()
	if a.Lease.GetOptions().GetHeartbeatTimeout().AsDuration() > 0 {
		a.OnProgress = func(done, total int64, note string) {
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
		defer r.register()()
		defer func() {
			p := recover()
			if left := r.left.Load(); left != nil { // whatever deferred functions have done since
				x = left
			} else if x == nil {
				x = &exit{how: stuck, err: attempt.NewPanicError(p)}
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
	r.abandoned = true
	r.left.Store(x)
	return x
}

// call notes how the stack of the function's goroutine begins, and calls the function.
//
//go:noinline
func (r *Round) call(fn func() ([]byte, error)) ([]byte, error) {
	var pc [1]uintptr
	runtime.Callers(2, pc[:])
	entry.Store(pc[0])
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
	} else if !slices.Contains(callers(make([]uintptr, 32)), entry.Load()) {
		misuse = errors.New("the flow has made a call from another goroutine; to do things side by side, Start several jobs and then Get their results")
	}
	if misuse != nil {
		select {
		case r.stray <- attempt.NewPanicError(misuse):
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
			r.leave(&exit{how: stuck, err: attempt.NewPanicError("the function of the flow has panicked, and a deferred function has then made a call")})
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

// ExitStuck makes the flow stuck: the attempt fails and stores nothing, and the code has to be changed. The text
// must not quote arguments or results. Misfit does not return.
func (r *Round) ExitStuck(format string, args ...any) {
	// Only the text is kept. An error among the arguments, such as Snooze, must not decide how the attempt ends.
	text := fmt.Sprintf(format, args...)
	r.leave(&exit{how: stuck, err: errors.New(text)})
}

// stopAt ends a halted function at a call that no round has made before. It does not return.
func (r *Round) stopAt(newCall string) { r.leave(&exit{how: stopped, newCall: newCall}) }

// halted reports whether the function may only read what is stored.
func (r *Round) halted() bool { return (r.stopping || r.undone) && !r.undoing }

// NowUs is the time of the newest answer that the function has read, in microseconds.
func (r *Round) NowUs() int64 { return r.now }

// Args returns the arguments of the function. first are those of the job.
func (r *Round) Args(first []byte) []byte {
	if r.state.Again != nil {
		return r.state.Again
	}
	return first
}

// Context is that of the handler.
func (r *Round) Context() context.Context { return r.ctx }

// MaxBodyBytes is the most bytes that the engine takes as arguments or a result.
func (r *Round) MaxBodyBytes() int { return int(r.state.GetMaxBody()) }

// IsPastReplay reports whether the function has come further than any round before.
func (r *Round) IsPastReplay() bool { return r.live.Load() }

// Path returns that of the flow in its run.
func (r *Round) Path() string {
	path, err := r.path()
	if err == nil && path != nil {
		return *path
	}
	way := failed
	if err == nil {
		way, err = stuck, errors.New("the flow has no path, because it or a batch around it has no name; give each of them a Name")
	}
	if r.inStep.Load() {
		panic(err)
	}
	r.leave(&exit{how: way, err: err})
	return ""
}
