package heddle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/round"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// tellAfter is how long a call may fail before that is logged: its caller may wait
// for much longer.
const tellAfter = time.Second

// call asks one engine after the other until one answers. try is 0 the first
// time. Answers that are errors of the request itself end it at once. The time for
// retries begins with the first failure: a call that waited for long before it
// broke has used up none of it.
func call[T any](ctx context.Context, c *Client, op string, s rpc.Safety, do func(ctx context.Context, e *rpc.Engine, try int) (T, error)) (T, error) {
	var (
		zero  T
		wait  = rpc.NewBackoff()
		since time.Time // of the first failure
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
			continue // the way is known now
		}
		err = e.WithAddress(rpc.TimeoutAsUnavailable(ctx, err))
		if since.IsZero() {
			since = time.Now()
		}
		lasts := time.Since(since)
		switch {
		case ctx.Err() != nil && (rpc.CanRetry(err, s) || !connect.IsWireError(err)):
			return zero, callerr.ContextEnded(ctx, op, err)
		case !rpc.CanRetry(err, s) || c.cfg.RetryFor < 0 || lasts >= c.cfg.RetryFor,
			rpc.IsMisconfigured(err) && try+1 >= c.engines.Count():
			return zero, callerr.FromConnect(op, err)
		}
		c.leave(e, err)
		// The other engines are asked without delay, then all of them with one.
		if (try+1)%c.engines.Count() == 0 || connect.CodeOf(err) == connect.CodeResourceExhausted {
			d := min(max(wait.Next(), rpc.RetryAfter(err)), max(c.cfg.RetryFor-lasts, 0))
			if lasts+d >= tellAfter {
				c.outage.NoteFailure(e, err, d)
			}
			if pace.Sleep(ctx, d) != nil {
				return zero, callerr.ContextEnded(ctx, op, err)
			}
		}
	}
}

// removal prepares a call that removes something for being repeated. If an earlier
// try may have worked and only its answer was lost, "not found" means success.
func removal[T any](do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) func(context.Context, *rpc.Engine) (*connect.Response[T], error) {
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

// needs makes sure that all engines have a level of abilities. Others would drop the field that needs it.
func (c *Client) needs(ctx context.Context, op string, level uint64, what string) error {
	_, err := call(ctx, c, op, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (struct{}, error) {
		return struct{}{}, e.CheckAbility(ctx, level, what)
	})
	return err
}

// leave turns calls away from an engine that did not answer, for the reason err.
func (c *Client) leave(e *rpc.Engine, err error) {
	c.engines.AvoidUnreached(e, err)
	c.engines.SwitchFrom(e)
}

var errNoContext = errors.New("context: nil")
