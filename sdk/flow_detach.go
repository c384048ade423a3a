package heddle

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"sync/atomic"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Detach starts a job from a flow as an independent run, and returns the run's ID once it is stored. The job is
// submitted exactly once, even after a crash. The flow does not wait for the job, and cancelling the flow does not
// cancel it.
//
// The call is named "detach <kind>", unless you set JobOptions.Name. The job goes through ClientConfig.Middleware and
// gets headers from the propagators, but inherits no options from the flow.
//
// If another run holds the job's unique key, Detach returns that run's ID with ConflictJoin, or [ErrAlreadyExists] with
// ConflictRefuse. The flow becomes stuck if OnConflict has any other value, or if the worker's token is not allowed to
// submit work.
//
//go:noinline
func (k Kind[A, R]) Detach(f *Flow, args A, opts ...JobOptions) (runID string, err error) {
	return k.kind.detach(f, args, pointeeType((*A)(nil)), opts)
}

// Detach starts a flow as an independent run; see [Kind.Detach]. To send it messages, pass the returned ID to
// [Signal.TellAt].
//
//go:noinline
func (k FlowKind[A, R]) Detach(f *Flow, args A, opts ...JobOptions) (runID string, err error) {
	return k.kind.asFlow().detach(f, args, pointeeType((*A)(nil)), opts)
}

func (k untypedKind) detach(f *Flow, args any, argsType reflect.Type, opts []JobOptions) (string, error) {
	job := k.job(args, opts)
	key := callKeyOf(f, &job, heddlev1.CallType_CALL_TYPE_DETACH)
	if !key.IsExact {
		key.Name = textcut.Prefix("detach "+key.Name, bounds.Text)
	}
	nameless := *job.opts
	nameless.Name = ""
	job.opts = &nameless
	job.hasOwnName = false
	if err := cmp.Or(nameless.check(), job.checkLone()); err != nil {
		f.round.ExitStuck("the call %q: %v", key.Name, err)
	}
	if nameless.OnConflict != ConflictJoin && nameless.OnConflict != ConflictRefuse {
		f.round.ExitStuck("the call %q: OnConflict must be ConflictJoin or ConflictRefuse for Detach; for any other policy, call Client.Submit inside a step instead", key.Name)
	}
	c := f.round.Send(round.DeliverySpec{
		ChildSpec: childArgs{goType: argsType, known: k.known}.spec(key, job.args),
		Build: func() (*heddlev1.Delivery, error) {
			ctx := f.round.Context()
			child, err := deferredSubmission(ctx, clientOfHandler(ctx), job)
			return &heddlev1.Delivery{Content: &heddlev1.Delivery_Child{Child: child}}, err
		},
	})
	c.Await()
	return deliveredTo(c)
}

// deferredSubmission passes a job through the client's middleware, and returns its submission instead of sending it. c may be nil.
func deferredSubmission(ctx context.Context, c *Client, job Job) (*heddlev1.Submission, error) {
	if c == nil {
		return newSubmission(ctx, nil, job, codecsFor(ctx, nil))
	}
	var passed atomic.Pointer[heddlev1.Submission]
	deferred := job
	deferred.post = func(ctx context.Context) (*Run, error) {
		s, err := newSubmission(ctx, c, job, c.codecs)
		if err != nil {
			return nil, err
		}
		passed.Store(s)
		return c.Run(s.GetId()), nil
	}
	_, err := c.submit(ctx, deferred)
	if err == nil && passed.Load() == nil {
		err = fmt.Errorf("%w: the client's middleware returned nil without submitting the job of kind %q", ErrRefused, job.kind)
	}
	return passed.Load(), err
}
