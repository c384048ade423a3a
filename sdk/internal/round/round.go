// Package round runs one round of a flow: the function from its first line, until it has to wait or
// returns. It gives each call the answer that is stored under its name, and collects the new calls. When the
// flow ends, it takes care of the open calls and runs the undo functions. It also notices code that no longer
// fits what the flow has stored: see "Releases" in internal/flow/DESIGN.md.
//
// The function and each undo function run on a goroutine of their own, which a call that has to wait
// ends with runtime.Goexit. Only one of them runs at a time, and Run waits for it. The function of a resident flow
// may instead stay blocked in that call, and then belongs to Residents until the next round.
package round

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Round is the state of one round, and of those that resume its function.
// Only the goroutine of the flow's function may call its methods.
type Round struct {
	ctx     context.Context
	workCtx context.Context // ctx, with the trace of the last message that the function has read
	attempt *attempt.Attempt
	engine  attempt.FlowBackend
	state   *heddlev1.FlowState // as it was when the round began

	calls     []*Call // stored and new ones; the index is the call's place
	byName    map[string]*Call
	nameUses  map[string]int      // how often the function has used each name, to number repeated ones
	ownNames  map[string]bool     // the exact names that it has used
	mailboxes map[string]*mailbox // by signal
	pending   pendingWrite

	clockUs   int64 // the engine's time as far as it is known; new calls are stamped with it
	flowNowUs int64 // what Flow.Now returns, which is the same in every round
	beganUs   int64 // when the flow began
	bytesSeen int   // the size of the arguments and answers that the function has passed or read

	// leftToReplay counts what earlier rounds have done and this one has not repeated yet: the stored
	// calls other than the markers of Since, and the answers for which a round has waited.
	leftToReplay int
	// unreachedCalls counts only those calls.
	unreachedCalls int
	// pastReplay is true once leftToReplay is zero, or the function has done something new.
	pastReplay atomic.Bool

	// answersRead has the places of the answers that the function has read since its last call. The next new call stores them.
	answersRead []int32
	// failuresRead are the failed calls that the function has read and that are not yet marked as used.
	failuresRead []*Call

	habits    habits
	locks     lockState
	residence residence

	position   position
	branches   branches
	strictFrom int32 // see firstStrictPlace
	// markers are the calls of Since, and unreachedMarkers is how many of them the function has yet to make.
	markers          []*Call
	unreachedMarkers int
	// known is nil unless the function was registered with FlowKind.Versioned.
	known *attempt.Known
	// argsGaps is how the flow's arguments differed from their Go type when a round first read them.
	argsGaps *heddlev1.FieldGaps

	// lastReceive is the call that has received the last message.
	lastReceive *Call
	// owedRejection is a Receive whose message an earlier round has rejected. The function cannot repeat that, so it must not continue.
	owedRejection *Call
	// takesToAnswerAgain are the Takes to whose messages an earlier round has replied, and this one has not yet.
	takesToAnswerAgain []*Call
	// hasSkippedCall is true once a halted function has got past a call that is never stored.
	hasSkippedCall bool

	tags         []*heddlev1.FlowTag // the last values that this round has set
	storedTags   *heddlev1.FlowTags  // nil if the flow has none
	hasSucceeded bool                // the function has returned nil or Again, and that counts

	stopping    bool // the flow was cancelled, or is past its deadline
	paused      bool // the response to the last write says that the flow is paused
	mailNotRead bool // the flow has never run, so the round has begun without asking the engine for its state and mail

	// hasUndoMarker is true if this round or an earlier one has added undoMarker, the call that marks the start of the undoing.
	hasUndoMarker bool
	undoMarker    *heddlev1.Call
	// undoing is true once the function has ended in this round without success. Later calls come from undo functions.
	undoing bool

	undos     []undoFunction  // registered in this round
	owedUndos *heddlev1.Undos // as last stored
	// undoCalls are the stored calls of undo functions, by their names with and without the number.
	undoCalls          map[string][]*Call
	unreachedUndoCalls int              // how many of them this round has not made yet
	undoHasSince       bool             // one of them is the marker of a Since
	undoNameUses       map[string]int32 // how often undo functions have used each name

	// stepNotStored is true while a step may have had its effect, but its answer is not stored.
	stepNotStored bool
	// heldAnswer is the request that stores such an answer, while the round holds that back.
	heldAnswer atomic.Pointer[heddlev1.Round]
	// beforeHeldAnswer is what was stored when that answer was held back.
	beforeHeldAnswer storedState
	hasRunStep       bool
	// abandoned is true if the round has ended without waiting for its function.
	abandoned bool
	// callsToCheck is set in a test: up to so many calls, the round ends after each step.
	callsToCheck int
	preview      *preview // nil unless the round is part of a preview
	// callerMayPanic is false if the function's present call is known not to come from a deferred function during a panic.
	callerMayPanic bool
	// verifiedAddresses is a hash table of addresses on the function's stack; see isOnOwnGoroutine. Its size is a prime.
	verifiedAddresses [17]atomic.Uintptr

	inStepOrFill atomic.Bool                      // a step is running, or the function that fills a batch
	exited       atomic.Pointer[exit]             // nil while the function is running
	foundTimeout atomic.Bool                      // that of a call was set since the last write
	exits        chan *exit                       // the goroutine of the function sends here when it ends, or stays to wait
	logsTo       atomic.Pointer[attempt.Attempt]  // attempt, for loggers, which any goroutine may use
	misuse       chan error                       // checkCaller sends here when it refuses a call
	watchdog     atomic.Pointer[attempt.Watchdog] // that of the last step with a heartbeat timeout
	loadPath     func() (*string, error)          // asks the engine only the first time
}

// Rules are the options of the kind with which a function is registered.
type Rules struct {
	Resident bool // the function may stay where it waits
	// Known is nil unless the kind is versioned.
	Known *attempt.Known
}

// Run runs one round of fn, as the handler of a flow.
// The result and the error are those of a handler. What the round stores is left in the RoundResult of the attempt in ctx.
func Run(ctx context.Context, rules Rules, fn func(*Round) ([]byte, error)) ([]byte, error) {
	a := attempt.From(ctx)
	if a == nil || !a.Lease.GetFlow() {
		return nil, attempt.NoRetry(errors.New(`this kind is a flow, but it was submitted as a plain job; submit it with FlowKind.Job, or in the "flow" field instead of "job"`))
	}
	engine, ok := a.Backend.(attempt.FlowBackend)
	if !ok {
		return nil, errors.New("flows cannot run here")
	}
	r, err := resumeOrReplay(ctx, a, engine, rules, fn)
	if err != nil {
		return nil, err
	}
	end := r.awaitExit()
	r, end = r.followStoredBranches(end, fn)
	end = r.finish(r.declineIfChangeIsUnknown(end))
	if r.preview != nil {
		r.previewExit(end)
	}
	unknown := end.unknown()
	if unknown != nil {
		end.err = a.Decline(unknown)
	}
	a.RoundResult = &attempt.RoundResult{Round: end.round, Parked: end.kind == exitParked, Err: end.err, CarriesAnswer: end.carriesAnswer, HasUnreadFailure: end.hasUnreadFailure}
	if !r.abandoned { // an abandoned function may still be running, and changing these fields
		a.RoundResult.CutOff = r.stepNotStored
		if unknown == nil {
			a.RoundResult.Undos = new(int32(len(r.undos)))
		}
	}
	if end.functionStays {
		a.RoundResult.PlacesToResume = r.stayIn(engine.(ResidentBackend).Residents(), end.round)
	} else if r.abandoned && r.residence.resume != nil {
		r.drop() // it may have begun to wait just before it was abandoned
	}
	return end.result, end.err
}

// resumeOrReplay sets the function of a flow going: from where it waits if it can, and otherwise from its first line.
func resumeOrReplay(ctx context.Context, a *attempt.Attempt, engine attempt.FlowBackend, rules Rules, fn func(*Round) ([]byte, error)) (*Round, error) {
	keeper, keepsFunctions := engine.(ResidentBackend)
	if keepsFunctions {
		if r, err := resumeResident(ctx, a, keeper, rules); r != nil || err != nil {
			return r, err
		}
	}
	state, mailNotRead, err := loadState(ctx, engine)
	if err != nil {
		return nil, err
	}
	r := newRound(ctx, a, engine, state)
	r.mailNotRead = mailNotRead
	r.known = rules.Known
	if test, ok := engine.(interface{ CallsToCheck(isResident bool) int }); ok {
		r.callsToCheck = test.CallsToCheck(rules.Resident)
	}
	if rules.Resident && keepsFunctions && r.callsToCheck == 0 {
		r.residence = residence{resume: make(chan struct{}, 1), replayedCalls: len(r.calls)}
	}
	r.startGoroutine(func() ([]byte, error) {
		r.exitIfAttemptDeclined()
		return fn(r)
	})
	return r, nil
}

// loadState returns the state of the flow. A flow that has never run has no calls, so a worker
// saves the request. The state then lacks the mail.
func loadState(ctx context.Context, engine attempt.FlowBackend) (state *heddlev1.FlowState, mailNotRead bool, err error) {
	if worker, ok := engine.(interface{ StateOfNewFlow() *heddlev1.FlowState }); ok {
		state = worker.StateOfNewFlow()
	}
	if state != nil {
		return state, true, nil
	}
	state, err = engine.ReadCalls(ctx)
	return state, false, err
}

func newRound(ctx context.Context, a *attempt.Attempt, engine attempt.FlowBackend, state *heddlev1.FlowState) *Round {
	r := &Round{
		nameUses: map[string]int{},
		ownNames: map[string]bool{},
		beganUs:  min(a.Lease.GetRunAtUs(), state.GetNowUs()),
		misuse:   make(chan error, 1),
	}
	r.beginAttempt(ctx, a, engine, state)
	r.preview, _ = engine.(*preview)
	stored := state.GetCalls()
	r.indexStoredCalls(stored)
	r.position = newPosition(r.calls)
	r.strictFrom = firstStrictPlace(r.calls)
	if len(r.markers) > 0 {
		r.branches.guards = findGuards(r.calls)
	}
	if len(stored) > 0 {
		r.beganUs = stored[0].GetFlowBeganUs()
	}
	r.flowNowUs = r.beganUs
	r.pastReplay.Store(r.leftToReplay == 0)
	return r
}

// beginAttempt sets all that belongs to one attempt, or comes from the state that it has read, apart from the calls.
func (r *Round) beginAttempt(ctx context.Context, a *attempt.Attempt, engine attempt.FlowBackend, state *heddlev1.FlowState) {
	r.ctx = ctx
	r.workCtx = ctx
	r.attempt = a
	r.logsTo.Store(a)
	r.engine = engine
	r.loadPath = sync.OnceValues(func() (*string, error) { return engine.Path(ctx) })
	r.hasRunStep = false
	r.stepNotStored = false // a function is resumed only if its last report was stored
	r.paused = false

	r.state = state
	r.pending.writes = state.GetWrites()
	r.pending.publishedSum = state.GetPublishedSum()
	r.clockUs = state.GetNowUs()
	r.stopping = state.GetStopping()
	r.owedUndos = state.GetUndos()
	r.fillMailboxes()
	r.loadTags()
	if a.Lease.GetOptions().GetHeartbeatTimeout().AsDuration() > 0 {
		a.OnProgress = func(done, total int64, note string) {
			if watchdog := r.watchdog.Load(); watchdog != nil {
				watchdog.Progress(done, total, note)
			}
		}
	}
}

// indexStoredCalls lets the round find the calls of earlier rounds by place and by name, and counts what it has to replay.
func (r *Round) indexStoredCalls(stored []*heddlev1.Call) {
	r.calls = make([]*Call, len(stored))
	r.byName = make(map[string]*Call, len(stored))
	all := make([]Call, len(stored)) // one allocation for all of them
	for i, message := range stored {
		all[i] = Call{Call: message, round: r}
		c := &all[i]
		r.calls[i] = c
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
			r.hasUndoMarker = true
			r.undoMarker = message
			c.reached = true
			continue // the function must never find this marker by name
		}
		r.byName[c.GetName()] = c
		if c.GetUndo() {
			r.indexUndoCall(c)
		}
		if c.isSince() { // a release may remove its line, so it is not waited for
			r.markers = append(r.markers, c)
			r.unreachedMarkers++
			continue
		}
		r.unreachedCalls++
		r.leftToReplay++
		if c.GetAwaited() {
			r.leftToReplay++
		}
	}
}

// isHalted reports whether the function may only read stored answers, and must stop at its first new call.
// That is so after a cancel, and after an earlier round has begun the undoing. It never holds for undo functions.
func (r *Round) isHalted() bool { return (r.stopping || r.hasUndoMarker) && !r.undoing }

// NowUs returns the time of the newest answer that the function has read, in Unix microseconds.
func (r *Round) NowUs() int64 { return r.flowNowUs }

// Args returns the arguments of the function: those of the job, unless the flow has begun anew in its place with Again.
func (r *Round) Args(ofJob []byte) []byte {
	if r.state.Again != nil {
		return r.state.Again
	}
	return ofJob
}

// HasOwnArgs reports whether the flow has passed its arguments to itself with Again, and its history is strict from the start.
func (r *Round) HasOwnArgs() bool { return r.state.GetContinued() && r.strictFrom == 0 }

// Context returns the context of the flow's handler.
func (r *Round) Context() context.Context { return r.workCtx }

// Logger returns the logger of the current attempt. Any goroutine may call it.
func (r *Round) Logger() *slog.Logger {
	if a := r.logsTo.Load(); a.BaseLogger != nil {
		return a.Logger()
	}
	return slog.Default()
}

// MaxBodyBytes returns the largest size of arguments or a result that the engine accepts.
func (r *Round) MaxBodyBytes() int { return int(r.state.GetMaxBody()) }

// StoredBytes returns the size of a value after the codecs, which is what MaxBodyBytes bounds.
func (r *Round) StoredBytes(value []byte) int { return r.attempt.StoredBytes(value) }

// countBytes adds a value to bytesSeen. It counts the smaller of its two sizes, so that switching on encryption ends no open flow.
func (r *Round) countBytes(value []byte) { r.bytesSeen += min(len(value), r.StoredBytes(value)) }

// IsPastReplay reports whether the function has come further than any earlier round.
func (r *Round) IsPastReplay() bool { return r.pastReplay.Load() }

// Path returns the path of the flow in its run. If there is none or the engine does not respond, it ends the function.
func (r *Round) Path() string {
	path, err := r.loadPath()
	if err == nil && path != nil {
		return *path
	}
	kind := exitFailed
	if err == nil {
		kind = exitStuck
		err = errors.New("the flow has no path that identifies it within its workflow, because the flow or an enclosing batch has no name; set Name on the flow and on each enclosing batch")
	}
	if r.inStepOrFill.Load() { // a step may be on another goroutine than the function, so it fails by a panic
		panic(err)
	}
	r.exitWith(&exit{kind: kind, err: err})
	return ""
}
