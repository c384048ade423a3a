package round

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A client that is used in the function of a flow does its work again in every round. Such a call gets a context
// that has nothing to do with the flow, so only its goroutine shows where it comes from.

var (
	// functions has the round of each goroutine that runs the function of a flow, by the goroutine's number.
	functions sync.Map
	// runningFunctions counts them, which spares other programs a look at their stack.
	runningFunctions atomic.Int64
	// entry is where the goroutine of every function has called it.
	entry atomic.Uintptr
	// warnedLines has the lines that a worker has warned of.
	warnedLines sync.Map
)

// register makes the round known as that of the calling goroutine, until the returned function is called.
func (r *Round) register() (unregister func()) {
	id := goroutineID()
	functions.Store(id, r)
	runningFunctions.Add(1)
	return func() {
		runningFunctions.Add(-1)
		functions.Delete(id)
	}
}

// goroutineID returns the number that begins the stack trace of the calling goroutine.
func goroutineID() string {
	var trace [32]byte
	rest := bytes.TrimPrefix(trace[:runtime.Stack(trace[:], false)], []byte("goroutine "))
	id, _, _ := bytes.Cut(rest, []byte(" "))
	return string(id)
}

// NoticeClientCall comes before each call of a client. In the function of a flow, it logs one warning for each line.
// In a preview, and in a test that has asked for checks, it ends the function instead.
func NoticeClientCall() {
	if runningFunctions.Load() == 0 {
		return
	}
	var room [48]uintptr
	stack := callers(room[:])
	if !slices.Contains(stack, entry.Load()) {
		return
	}
	value, _ := functions.Load(goroutineID())
	r, ok := value.(*Round)
	if !ok || r.inStep.Load() {
		return
	}
	line := lineOutsideSDK(slices.Clone(stack))
	switch {
	case r.preview != nil:
		r.preview.find(NotPlayed, fmt.Sprintf("cannot be previewed: the function uses a client at %s; move that into a step", line))
		r.leave(&exit{how: parked})
	case r.checks:
		r.ExitStuck("the function uses a client at %s, so it does that again in every round; move the call into a step, or start a child", line)
	}
	if _, warned := warnedLines.LoadOrStore(line, true); !warned && r.a.BaseLogger != nil {
		r.a.Logger().Warn("the function of a flow uses a client, so it does that again in every round; move the call into a step, or start a child", "line", line)
	}
}

// lineOutsideSDK returns the file and the line from which the SDK was called.
func lineOutsideSDK(stack []uintptr) string {
	const sdk = "github.com/heddle-io/heddle/sdk"
	frames := runtime.CallersFrames(stack)
	for {
		frame, more := frames.Next()
		inSDK := strings.HasPrefix(frame.Function, sdk) && !strings.HasSuffix(frame.File, "_test.go")
		if !inSDK || !more {
			return fmt.Sprintf("%s:%d", frame.File, frame.Line)
		}
	}
}
