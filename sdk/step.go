package heddle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/heddle-io/heddle/internal/failedstep"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Step does a part of a handler's work that must not be repeated. Nothing undoes it, so for payments use a flow.
// It stores the result of do before it returns. If the job runs again, because its worker
// died or a later part failed, Step returns the stored result without calling do.
//
// The name, of 1 to 200 bytes, finds the result: steps can be added, removed and put into
// another order while jobs run. Use each name once in a handler. In a loop it holds the
// item, such as "page/7".
//
// If do returns an error, Step returns it, and nothing is stored. Only an error from [NoRetry]
// is stored. Later attempts get its text, and [errors.Is] finds what it wrapped; [errors.As]
// does not. A retry of the job forgets the error, unless a later step has succeeded. An
// attempt that stores a step counts as the first one for the job's retry policy.
//
// If the worker dies after
// the work is done but before its result is stored, the step runs again: pass [IdempotencyKey] on
// to systems that recognize repeated requests. Do not make steps of questions whose answer
// changes, such as whether a file is there yet.
//
// Stored results outlive [Snooze], [Throttled] and the retry of a failed job, unless
// [RetryOptions] says Fresh, or Downstream runs the job again. Once the job has succeeded they are dropped. A job can store
// 10,000 steps, with 16 MiB in all, and each result may be as large as that of a job.
// Results are sent as JSON; what Step returns has been through it, also the first time.
//
//go:noinline
func Step[T any](ctx context.Context, name string, do func(ctx context.Context) (T, error)) (T, error) {
	var result T
	err := runJobStep(ctx, name, untypedStep(do), &result)
	return result, err
}

// untypedStep returns the function of a step with an untyped result. It returns nil if do is nil.
//
//go:noinline
func untypedStep[T any](do func(context.Context) (T, error)) func(context.Context) (any, error) {
	if do == nil {
		return nil
	}
	return func(ctx context.Context) (any, error) { return do(ctx) }
}

func runJobStep(ctx context.Context, name string, do func(context.Context) (any, error), into any) error {
	a := attempt.From(ctx)
	switch {
	case a == nil || a.Backend == nil:
		return fmt.Errorf("step %q: %w; pass the context that the handler was given", name, ErrNotInHandler)
	case name == "":
		return fmt.Errorf("step: %w", invalid(errors.New("name: empty; later attempts find the result by it")))
	case do == nil:
		return fmt.Errorf("step %q: %w", name, invalid(errors.New("the function is nil")))
	}
	if _, marked := failedstep.Cut(name); marked {
		return fmt.Errorf("step: %w", invalid(fmt.Errorf("name %q: begins with a control character that marks failures; choose another name", name)))
	}
	if err := checkText("name", name); err != nil {
		return fmt.Errorf("step: %w", invalid(err))
	}
	var (
		sent  []byte
		value reflect.Value // points to the decoded result; step middleware may repeat or abandon the function
		ran   bool
	)
	stored, err := a.Step(ctx, name, func(ctx context.Context) ([]byte, error) {
		v, err := do(ctx)
		if err != nil {
			return nil, err
		}
		ran = true
		value = reflect.New(pointeeType(into))
		sent, err = encode(v)
		if err == nil {
			err = decode(sent, value.Interface())
		}
		if err != nil {
			// The next attempt would do the work again, for nothing.
			return nil, NoRetry(fmt.Errorf("step %q has run, but its result cannot be stored: %w; return a value that encoding/json can write and read", name, err))
		}
		return sent, nil
	})
	if err != nil {
		return err
	}
	if ran && bytes.Equal(stored, sent) {
		reflect.ValueOf(into).Elem().Set(value.Elem())
		return nil
	}
	known := a.Known.Load()
	err = decodeOrDecline(ctx, a, known, decode, stored, into, inResult(name))
	if err != nil && a.Declined() != nil {
		return a.Declined()
	}
	if err == nil && known == nil {
		err = checkNotRenamed(stored, pointeeType(into))
	}
	if err != nil {
		setZero(into)
		return fmt.Errorf("step %q: what an earlier attempt has stored does not fit the type %v: %w; change the type back, or give the step another name to run it again", name, pointeeType(into), err)
	}
	return nil
}

// IdempotencyKey returns a key for the running step or, outside a step, for the running job. Pass it to
// systems that recognize repeated requests, such as a payment provider. It is a UUID. Outside a handler it is "", and logs a warning.
//
// The key is the same in every attempt, and after a retry. It is made from the id of the run and from names,
// so it also survives the restore of a backup that has the run. A job that was added without a name is known by its
// kind and its first arguments.
//
// Work that a flow does again on purpose gets a new key: the calls after Again, and those that a retry has made
// the flow forget. So do the jobs that a job adds anew after a retry with Downstream.
func IdempotencyKey(ctx context.Context) string {
	key := attempt.IdempotencyKey(ctx)
	if key == "" {
		round.WarnOnce("IdempotencyKey is empty, because this context is not that of a handler or a step; pass theirs on")
	}
	return key
}

// StepKey returns a key for the running step, which is the same in every attempt. In a job it also stays
// after every retry. In a flow, the keys of all steps change whenever the flow forgets calls. It is a UUID.
// Outside a step it is "".
//
// The key contains the job's number, which may belong to other work after the restore of a backup. Use
// [IdempotencyKey] in new code, but do not switch while a step may be repeated: it would then have two keys.
func StepKey(ctx context.Context) string { return attempt.StepKey(ctx) }
