package heddle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/round"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// logOutageAfter is how long a call may keep failing before that is logged. Its caller may wait
// much longer, and would otherwise not know why.
const logOutageAfter = time.Second

// call makes a request of the client, and repeats it at one engine after the other as far as safety allows. op names it in errors,
// and try counts from 0. An error that is the request's own fault ends it at once. ClientConfig.RetryFor
// counts from the first failure, so a long poll that breaks has used up none of it.
func call[T any](ctx context.Context, c *Client, op string, safety rpc.Safety, do func(ctx context.Context, e *rpc.Engine, try int) (T, error)) (T, error) {
	var (
		zero           T
		backoff        = rpc.NewBackoff()
		firstFailureAt time.Time
	)
	if ctx == nil {
		return zero, fmt.Errorf("%s: %w", op, invalid(errNoContext))
	}
	round.NoticeClientCall()
	for try := 0; ; try++ {
		e := c.engines.Current.Load()
		v, err := do(ctx, e, try)
		if err == nil {
			e.NoteReached()
			c.outage.NoteResponse(e)
			return v, nil
		}
		if errors.Is(err, rpc.ErrResendInParts) {
			continue // the next try goes in parts
		}
		err = e.WithAddress(rpc.TimeoutAsUnavailable(ctx, err))
		if firstFailureAt.IsZero() {
			firstFailureAt = time.Now()
		}
		failingFor := time.Since(firstFailureAt)
		switch {
		case ctx.Err() != nil && (rpc.CanRetry(err, safety) || !connect.IsWireError(err)):
			return zero, c.http.ExplainIfNotStarted(callerr.ContextEnded(ctx, op, err))
		case !rpc.CanRetry(err, safety) || c.cfg.RetryFor < 0 || failingFor >= c.cfg.RetryFor,
			rpc.IsMisconfigured(err) && try+1 >= c.engines.Count():
			return zero, c.http.ExplainIfNotStarted(callerr.FromConnect(op, err))
		}
		c.switchEngine(e, err)
		// The next engine is asked at once. A pause follows only when each has been asked, or if one is overloaded.
		if (try+1)%c.engines.Count() == 0 || connect.CodeOf(err) == connect.CodeResourceExhausted {
			pause := min(max(backoff.Next(), rpc.RetryAfter(err)), max(c.cfg.RetryFor-failingFor, 0))
			if failingFor+pause >= logOutageAfter {
				c.outage.NoteFailure(e, err, pause)
			}
			if pace.Sleep(ctx, pause) != nil {
				return zero, c.http.ExplainIfNotStarted(callerr.ContextEnded(ctx, op, err))
			}
		}
	}
}

// repeatableRemoval wraps a request that removes something, so that it can be repeated. If an earlier
// try may have worked and only its response was lost, "not found" means success.
func repeatableRemoval[T any](do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) func(context.Context, *rpc.Engine) (*connect.Response[T], error) {
	mayBeDone := false
	return func(ctx context.Context, e *rpc.Engine) (*connect.Response[T], error) {
		res, err := do(ctx, e)
		if mayBeDone && connect.CodeOf(err) == connect.CodeNotFound {
			return connect.NewResponse(new(T)), nil
		}
		if err != nil && !errors.Is(err, rpc.ErrResendInParts) && !rpc.CanRetry(err, rpc.OnceOnly) {
			mayBeDone = true
		}
		return res, err
	}
}

// requireLevel returns an error unless all engines have a level. An older engine would ignore the field that needs it.
func (c *Client) requireLevel(ctx context.Context, op string, level ability.Level, what string) error {
	_, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		return struct{}{}, e.CheckLevel(ctx, level, what)
	})
	return err
}

// batchesCheckLasts is how long requireBatches trusts a check, so that many submissions in a row share one.
const batchesCheckLasts = time.Second

// requireBatches is requireLevel for ability.Batches.
func (c *Client) requireBatches(ctx context.Context, op, what string) error {
	if at := c.batchesCheckedAt.Load(); at != nil && time.Since(*at) < batchesCheckLasts {
		return nil
	}
	if err := c.requireLevel(ctx, op, ability.Batches, what); err != nil {
		return err
	}
	c.batchesCheckedAt.Store(new(time.Now()))
	return nil
}

// requireLevelOfWork returns an error if an engine would ignore options of a work that newSubmission has accepted.
func (c *Client) requireLevelOfWork(ctx context.Context, op string, w Work) error {
	if wf, isWorkflow := w.(*Workflow); isWorkflow && wf.builder.needsBatches() {
		return c.requireBatches(ctx, op, ability.BatchOptions)
	}
	return nil
}

// switchEngine sends further calls to another engine, because a call to e has failed with err.
func (c *Client) switchEngine(e *rpc.Engine, err error) {
	c.engines.AvoidUnreached(e, err)
	c.engines.SwitchFrom(e)
}

var errNoContext = errors.New("context: nil")

// messageOf takes the message out of a response.
func messageOf[T any](res *connect.Response[T], err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}
