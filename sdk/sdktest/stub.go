package sdktest

import (
	"context"
	"encoding/json"

	"github.com/heddle-io/heddle/internal/flow"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// AnyKind is a [heddle.Kind] or a [heddle.FlowKind].
type AnyKind[A, R any] interface {
	Name() string
	ArgsOf(heddle.Member[R]) (A, error)
}

// namedKind is an AnyKind for code without type parameters. See sdk/untyped.go for why the generic functions are thin.
type namedKind interface{ Name() string }

// Stub registers a handler for the kind that only returns the given result. A stubbed flow makes no calls.
func Stub[A, R any](e *Engine, k AnyKind[A, R], result R) {
	handle(e, k, result, nil)
}

// Fail registers a handler for the kind that returns the given error.
func Fail[A, R any](e *Engine, k AnyKind[A, R], err error) {
	e.t.Helper()
	if err == nil {
		e.t.Fatalf("sdktest: Fail was called for kind %q with a nil error; use Stub for a handler that succeeds", k.Name())
	}
	var none R
	handle(e, k, none, err)
}

// flowKind is what only a FlowKind has.
type flowKind[A, R any] interface {
	Handle(heddle.Registry, func(*heddle.Flow, A) (R, error))
}

// kindOf returns the kind that the jobs of k have in an engine.
func kindOf[A, R any](k AnyKind[A, R]) string {
	if _, is := k.(flowKind[A, R]); is {
		return flow.Prefix + k.Name()
	}
	return k.Name()
}

// handle sets a handler with a fixed end.
func handle[A, R any](e *Engine, k AnyKind[A, R], result R, err error) {
	if f, is := k.(flowKind[A, R]); is {
		f.Handle(e, func(*heddle.Flow, A) (R, error) { return result, err })
		return
	}
	e.registerStub(k.Name(), result, err)
}

// registerStub sets the handler of a job kind that returns err or, if that is nil, the result.
func (e *Engine) registerStub(kind string, result any, err error) {
	e.Register(kind, func(context.Context, []byte) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		if _, none := result.(heddle.None); none {
			return nil, nil
		}
		return jsonvalue.Marshal(result)
	})
}

// Calls returns the arguments of every call to the kind's handler, in order, including retries. A flow is listed each
// time it starts, such as after Again, but not for each replay.
func Calls[A, R any](e *Engine, k AnyKind[A, R]) []A {
	e.t.Helper()
	defer e.lock()()
	calls := e.calls[kindOf(k)]
	all := make([]A, len(calls))
	for i, raw := range calls {
		e.decodeArgs(k, raw, &all[i])
	}
	return all
}

// decodeArgs decodes the arguments of a job, if it has any. The test ends if they do not fit the type.
func (e *Engine) decodeArgs(k namedKind, raw []byte, into any) {
	e.t.Helper()
	if len(raw) == 0 {
		return
	}
	if err := json.Unmarshal(raw, into); err != nil {
		e.t.Fatalf("sdktest: arguments of kind %q: %v", k.Name(), err)
	}
}

// called notes an attempt, and returns its arguments. first is false for the later rounds of a flow.
func (j *job) called() (args []byte, first bool) {
	f := j.flow
	if f == nil {
		return j.spec.GetArgs(), true
	}
	first, f.called = !f.called, true
	if f.again != nil {
		return f.again, first
	}
	return j.spec.GetArgs(), first
}
