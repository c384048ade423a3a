package attempt

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"strings"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The causes for which a handler's context ends.
var (
	ErrCancelled = errors.New("job cancelled")
	ErrTimeout   = errors.New("attempt timed out")
	ErrLeaseLost = errors.New("lease lost")
	ErrShutdown  = errors.New("worker is stopping")
)

// ErrPanic is wrapped by the error of a handler that panicked.
var ErrPanic = errors.New("panic")

// PanicError is the error of a handler that panicked, apart from its stack.
type PanicError struct {
	Err   error
	Stack string
}

// Error is the text of the panic, with the stack.
func (p *PanicError) Error() string { return p.Err.Error() + "\n\n" + p.Stack }

// Unwrap gives the error without the stack.
func (p *PanicError) Unwrap() error { return p.Err }

// ControlError is an error by which a handler says more than that it failed.
type ControlError struct {
	Ending heddlev1.Ending
	Delay  time.Duration
	// Throttled is a resource that turned the job away.
	Throttled string
	Err       error
}

// Error is the text of the error within.
func (c *ControlError) Error() string { return c.Err.Error() }

// Unwrap gives the error within.
func (c *ControlError) Unwrap() error { return c.Err }

// End is how an attempt ended, ready to be reported.
type End struct {
	Ending heddlev1.Ending
	Error  string
	Delay  time.Duration
	// Throttled is a resource that turned the job away.
	Throttled string
	// LeaseLost: the lease is lost, nobody wants to hear of this end.
	LeaseLost bool
}

// Cause gives the reason of a failed attempt as an error, with the stack if it
// panicked. err is what the handler returned, cause that of its context.
func (e End) Cause(err, cause error) (stack string, why error) {
	defer func() {
		if recover() != nil { // a method of the error's: see textOf
			stack, why = "", errors.New(e.Error)
		}
	}()
	_ = err.Error()
	var p *PanicError
	switch {
	case errors.As(err, &p):
		return p.Stack, p.Err
	case e.Ending == heddlev1.Ending_ENDING_TIMEOUT && !errors.Is(err, ErrTimeout):
		return "", fmt.Errorf("%w: %w", cause, err)
	}
	return "", err
}

// Failed tells whether the attempt failed: it was neither a success, nor given
// back, put off or cancelled.
func (e End) Failed() bool {
	switch e.Ending {
	case heddlev1.Ending_ENDING_FAILED, heddlev1.Ending_ENDING_FAILED_NO_RETRY, heddlev1.Ending_ENDING_TIMEOUT:
		return true
	}
	return false
}

// Classify turns what a handler returned into an end. cause is the cause of its
// context at that moment, nil while the context lives. A nil error is a success
// whatever the cause, but for a lost lease, whose results nobody takes.
func Classify(err, cause error) End {
	switch {
	case errors.Is(cause, ErrLeaseLost):
		return End{LeaseLost: true}
	case err == nil, is(err, ErrDone):
		return End{Ending: heddlev1.Ending_ENDING_SUCCEEDED}
	}
	text := textOf(err)
	c := controlOf(err)
	controlled := c != nil
	switch {
	case errors.Is(cause, ErrCancelled):
		return End{Ending: heddlev1.Ending_ENDING_CANCELLED, Error: text}
	case controlled && c.Ending != heddlev1.Ending_ENDING_FAILED:
		return End{Ending: c.Ending, Error: text, Delay: c.Delay, Throttled: c.Throttled}
	case errors.Is(cause, ErrShutdown):
		return End{Ending: heddlev1.Ending_ENDING_RELEASED, Error: text}
	case controlled:
		return End{Ending: c.Ending, Error: text, Delay: c.Delay}
	case errors.Is(cause, ErrTimeout):
		if !is(err, ErrTimeout) {
			text = cause.Error() + ": " + text
		}
		return End{Ending: heddlev1.Ending_ENDING_TIMEOUT, Error: text}
	}
	return End{Ending: heddlev1.Ending_ENDING_FAILED, Error: text}
}

// The errors of handlers are the users' code. The methods of a nil pointer that
// was returned as an error panic, and nothing is above them but the worker.

// textOf is the text of an error.
func textOf(err error) (text string) {
	defer func() {
		if p := recover(); p != nil {
			text = fmt.Sprintf("the handler returned an error of type %T whose Error method panics: %v", err, p)
			if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
				text = fmt.Sprintf("the handler returned a nil pointer of type %T as its error, which is not a nil error; to succeed, return nil itself (panic: %v)", err, p)
			}
		}
	}()
	return err.Error()
}

// is is errors.Is; an error whose methods panic is nothing but itself.
func is(err, target error) (yes bool) {
	defer func() { _ = recover() }()
	return errors.Is(err, target)
}

// controlOf finds the Control in an error; nil: there is none.
func controlOf(err error) (c *ControlError) {
	defer func() { _ = recover() }()
	errors.As(err, &c)
	return c
}

// overrun is an ErrTimeout that says which limit is over.
type overrun struct {
	what  string
	limit time.Duration
}

func (o *overrun) Error() string {
	return fmt.Sprintf("%v: the %s of %v has expired", ErrTimeout, o.what, o.limit)
}

func (o *overrun) Unwrap() error { return ErrTimeout }

// Output is what an attempt came to.
type Output struct {
	Result []byte
	Then   *heddlev1.Graph // continues the workflow; nil: nothing does
	Err    error
}

// Run calls a handler and reads the nodes that it added with Then, whose
// sequences are its code as well. A panic in either, or a goroutine that one of
// them ends, becomes an error with the stack. done is called once, always.
func (a *Attempt) Run(ctx context.Context, handler func(context.Context, []byte) ([]byte, error), done func(Output)) {
	var (
		answer   Output
		returned bool
	)
	defer func() {
		if !returned {
			answer = Output{Err: panicked(recover())}
		}
		done(answer)
	}()
	result, err := handler(ctx, a.Lease.GetArgs())
	if err != nil {
		answer.Err = err
	} else if answer.Result = result; a.ThenGraph != nil {
		answer.Then, err = a.ThenGraph()
		if err != nil {
			answer = Output{Err: NoRetry(err)} // the next attempt would make the same mistake
		}
	}
	returned = true
}

// NoRetry makes an error after which the job is not tried again.
func NoRetry(err error) error {
	return &ControlError{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Err: err}
}

// panicked is the error of a panic, with its stack; nil: the goroutine ended
// without one.
func panicked(p any) error {
	if p == nil {
		p = "the handler ended its goroutine"
	}
	if e, ok := p.(error); ok {
		return &PanicError{Err: fmt.Errorf("%w: %w", ErrPanic, e), Stack: stack()}
	}
	return &PanicError{Err: fmt.Errorf("%w: %v", ErrPanic, p), Stack: stack()}
}

// stack is the stack of the panic, without the frames of recovering it.
func stack() string {
	s := string(debug.Stack())
	if i := strings.Index(s, "\npanic("); i >= 0 {
		return s[i+1:]
	}
	return s
}
