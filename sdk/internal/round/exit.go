package round

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"unsafe"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// exit says why the flow's function, an undo function or the whole round has ended.
type exit struct {
	kind   exitKind
	err    error
	result []byte
	round  *heddlev1.Round // what the report of the round stores; it may be nil
	// newCall names the call at which a halted function was stopped, if no round has made that call before.
	newCall string
	// functionStays is true if only the round has ended, and the function is blocked in park.
	functionStays bool
	// carriesAnswer is true if round has the answer of a step that was held back, and no other call but a wait.
	carriesAnswer bool
	// hasUnreadFailure is true if the function has succeeded without reading a call that has failed.
	hasUnreadFailure bool
}

// unknown returns the reason if the flow is stuck because the round has declined it, and otherwise nil.
func (end *exit) unknown() *attempt.UnknownError {
	if end.kind != exitStuck {
		return nil
	}
	why, _ := end.err.(*attempt.UnknownError) //nolint:errorlint // a panic may wrap the decline of another attempt
	return why
}

type exitKind int

const (
	// exitReturned means that the function has returned result and err.
	exitReturned exitKind = iota
	// exitStopped means that a halted function has come to a call that it may not make or wait for.
	exitStopped
	// exitParked means that the flow waits for what round names. If round is nil, the next round starts at once.
	exitParked
	// exitFailed means that the attempt has failed with err, as after the error of a step or of a request.
	exitFailed
	// exitStuck means that the attempt has failed with err through a fault of the code. Nothing is stored.
	exitStuck
)

// runOnGoroutine calls the flow's function or an undo function on a goroutine of its own, and returns why it has ended.
func (r *Round) runOnGoroutine(fn func() ([]byte, error)) *exit {
	r.startGoroutine(fn)
	return r.awaitExit()
}

func (r *Round) startGoroutine(fn func() ([]byte, error)) {
	r.exited.Store(nil)
	done := make(chan *exit, 2) // nobody receives from an abandoned function, which may first park and then end
	r.exits = done
	go func() {
		pace.GrowStack()
		var end *exit
		unregister := r.registerGoroutine()
		defer unregister()
		defer func() {
			panicValue := recover()
			if first := r.exited.Load(); first != nil {
				end = first // it counts, even if a deferred function has panicked since
			} else if end == nil {
				end = &exit{kind: exitStuck, err: attempt.NewPanicError(panicValue)}
			}
			r.exited.Store(end)
			done <- end
		}()
		result, err := r.callFromEntry(fn)
		end = &exit{kind: exitReturned, result: result, err: err}
	}()
}

// awaitExit waits until the function has ended or is parked.
func (r *Round) awaitExit() *exit {
	var err error
	select {
	case end := <-r.exits:
		select {
		case err = <-r.misuse:
		default:
			return end
		}
	case err = <-r.misuse:
		// Do not wait for the function. It may wait for ever for the goroutine that checkCaller has ended.
	}
	end := &exit{kind: exitFailed, err: err}
	r.abandoned = true
	r.exited.Store(end)
	return end
}

// callFromEntry calls fn, after it has stored its own return address in entryPC. Only the goroutines
// of flows' functions have that address on their stacks, which is how checkCaller recognizes them.
//
//go:noinline
func (r *Round) callFromEntry(fn func() ([]byte, error)) ([]byte, error) {
	var pc [1]uintptr
	runtime.Callers(2, pc[:])
	entryPC.Store(pc[0])
	return fn()
}

// checkCaller comes first in every call of a flow. It ends the calling goroutine if the function has
// already exited, or if the call comes from a step or from another goroutine. The last two fail the round.
func (r *Round) checkCaller() {
	if end := r.exited.Load(); end != nil {
		r.warnOfDroppedCall(end)
		runtime.Goexit()
	}
	var misuse error
	if r.inStepOrFill.Load() {
		misuse = errors.New("the flow made a call inside a step or inside the function that fills a batch; replays skip that code, so move the call outside the step or batch")
	} else if !r.isOnOwnGoroutine() {
		misuse = errors.New("the flow made a call from another goroutine; to run work concurrently, call Start for each job and then Get for each result")
	}
	if misuse != nil {
		select {
		case r.misuse <- attempt.NewPanicError(misuse):
		default:
		}
		runtime.Goexit()
	}
}

// isOnOwnGoroutine reports whether the caller runs on the goroutine of a flow's function, and sets r.callerMayPanic if so.
//
// Walking the stack is the most expensive part of replaying a call. But a loop makes its calls at the same few stack
// addresses, and goroutines do not share stacks. So a replay walks the stack only once for each address.
// In rare cases, that misses a goroutine which has inherited an earlier stack of the function.
func (r *Round) isOnOwnGoroutine() bool {
	var buffer [32]uintptr
	address := uintptr(unsafe.Pointer(&buffer))
	verified := &r.verifiedAddresses[address%uintptr(len(r.verifiedAddresses))]
	if !r.pastReplay.Load() && verified.Load() == address {
		r.callerMayPanic = true
		return true
	}
	stack := callers(buffer[:])
	if !slices.Contains(stack, entryPC.Load()) {
		return false
	}
	verified.Store(uintptr(unsafe.Pointer(&buffer))) // the walk may have moved the stack
	r.callerMayPanic = slices.ContainsFunc(stack, isInPanic)
	return true
}

// panicEntry is the address of the runtime's function that runs deferred functions during a panic.
var panicEntry = findPanicEntry()

func findPanicEntry() (entry uintptr) {
	defer func() {
		_ = recover()
		var caller [1]uintptr
		runtime.Callers(2, caller[:])
		entry = runtime.FuncForPC(caller[0] - 1).Entry()
	}()
	panic("only to be recovered")
}

// isInPanic reports whether an address of a stack is in that function. Looking up an address is slow, so it does that only nearby.
func isInPanic(pc uintptr) bool {
	const maxFunctionBytes = 64 << 10
	return pc-panicEntry < maxFunctionBytes && runtime.FuncForPC(pc-1).Entry() == panicEntry
}

// callers returns the whole stack of its caller. It uses buffer if that is large enough.
func callers(buffer []uintptr) []uintptr {
	for {
		if n := runtime.Callers(2, buffer); n < len(buffer) {
			return buffer[:n]
		}
		buffer = make([]uintptr, 4*len(buffer))
	}
}

// exitIfPanicking keeps a deferred function from doing anything new while the flow's function panics. The round
// will be tried again, so whatever the deferred function would release or undo is still needed.
func (r *Round) exitIfPanicking() {
	if r.callerMayPanic && slices.ContainsFunc(callers(make([]uintptr, 32)), isInPanic) {
		r.exitWith(&exit{kind: exitStuck, err: attempt.NewPanicError("the flow function panicked, and a deferred function then made a call")})
	}
}

// exitWith ends the goroutine of the function. It does not return. The first exit counts.
func (r *Round) exitWith(end *exit) {
	r.exited.CompareAndSwap(nil, end)
	runtime.Goexit()
}

// exitIf is exitWith, unless end is nil.
func (r *Round) exitIf(end *exit) {
	if end != nil {
		r.exitWith(end)
	}
}

// ExitStuck makes the flow stuck: the attempt fails and stores nothing, and the code has to be changed. The text
// must not quote arguments or results. ExitStuck does not return.
func (r *Round) ExitStuck(format string, args ...any) {
	// Only the text is kept. An error among the arguments, such as Snooze, must not decide how the attempt ends.
	text := fmt.Sprintf(format, args...)
	r.exitWith(&exit{kind: exitStuck, err: errors.New(text)})
}

// ExitTooLarge ends a function that has exceeded a bound, as if it had returned this error. It does not return.
func (r *Round) ExitTooLarge(format string, args ...any) {
	r.exitWith(&exit{kind: exitReturned, err: fmt.Errorf(format, args...)})
}

// stopAt ends a halted function at a call that no round has made before. It does not return.
func (r *Round) stopAt(newCall string) { r.exitWith(&exit{kind: exitStopped, newCall: newCall}) }
