package heddle

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Unlimited, as Limit.Running, lets any number of jobs run at once, whatever a wider
// limit says.
const Unlimited = resource.Unlimited

// Limit is a rule about what jobs use: how many of them run at once, and how large the
// share of a customer is. A job uses the names in its JobOptions.Uses and, without saying
// so, queue/<Queue>, kind/<Kind>, key/<Key> and tenant/<Tenant>.
//
// If several limits match a name, the most specific one that sets a field decides about
// that field.
type Limit struct {
	// Match is a name, such as "smtp/gmail.com", or the beginning of names and a star,
	// such as "smtp/*". Each name that matches is counted by itself.
	Match string
	// Running is how many jobs that use the name may run at once, or Unlimited. Zero does
	// not set it. A lower number stops no running job.
	Running int
	// Rate is how many jobs that use the name may start in any time of the length Per, a
	// second to 31 days, or Unlimited. Zero does not set it.
	Rate int
	Per  time.Duration
	// Smooth spreads the starts evenly over Per. Otherwise each job starts as soon as
	// there is room.
	Smooth bool
	// Weight is the share of the slots that a key or tenant gets, from 0.01 to 100, for a
	// Match that begins with "key/" or "tenant/". Zero does not set it; without any limit
	// it is 1.
	Weight float64
	// Overwrite makes PutLimit count as an operator's change: it takes effect even if
	// somebody has changed the limit by hand. Leave it unset in what a program puts at its
	// start.
	Overwrite bool
}

// PutLimit creates a limit, or replaces the whole limit with this Match. It counts at
// once. A program may call it at every start: as long as the limit is what the program put
// last, a change that an operator has made since stays, and the client logs that. To undo
// such a change, set Overwrite.
//
// The client also logs the engine's warnings. For example, a limit on the kind of a flow does
// not bound how many flows are under way; use BatchOptions.Concurrency or [FlowKind.MapN].
func (c *Client) PutLimit(ctx context.Context, l Limit) error {
	rule := resource.Limit{Match: l.Match, Running: int64(l.Running), Rate: int64(l.Rate), Per: l.Per, Smooth: l.Smooth, Weight: l.Weight}
	if err := rule.Check(); err != nil {
		return invalid(withLocation("limit", err))
	}
	msg := &heddlev1.Limit{Match: l.Match, Running: int32(l.Running), Rate: int32(l.Rate), Smooth: l.Smooth, Weight: l.Weight}
	if l.Per != 0 {
		msg.Per = durationpb.New(l.Per)
	}
	res, err := callLimitService(ctx, c, "put limit "+l.Match, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.LimitServicePutResponse], error) {
		return rpc.API(e).Limits.Put(ctx, connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: msg, Overwrite: l.Overwrite}))
	})
	if res.GetKept() {
		stored := limitOf(res.GetLimit())
		c.cfg.Logger.Warn("somebody has changed a limit by hand, and their change stays; set Overwrite to undo it",
			"match", l.Match, "running", stored.Running, "rate", stored.Rate, "per", stored.Per, "weight", stored.Weight)
	}
	for _, warning := range res.GetWarnings() {
		c.cfg.Logger.Warn("the limit may not do what you expect", "match", l.Match, "warning", warning)
	}
	return err
}

// Limits lists all limits by their Match.
func (c *Client) Limits(ctx context.Context) ([]Limit, error) {
	res, err := callLimitService(ctx, c, "list limits", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.LimitServiceListResponse], error) {
		return rpc.API(e).Limits.List(ctx, connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	})
	all := make([]Limit, len(res.GetLimits()))
	for i, l := range res.GetLimits() {
		all[i] = limitOf(l)
	}
	return all, err
}

func limitOf(l *heddlev1.Limit) Limit {
	return Limit{Match: l.GetMatch(), Running: int(l.GetRunning()), Rate: int(l.GetRate()), Per: l.GetPer().AsDuration(), Smooth: l.GetSmooth(), Weight: l.GetWeight()}
}

// DeleteLimit removes the limit with this Match. It returns ErrNotFound if there is none.
func (c *Client) DeleteLimit(ctx context.Context, match string) error {
	_, err := callLimitService(ctx, c, "delete limit "+match, repeatableRemoval(func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.LimitServiceDeleteResponse], error) {
		return rpc.API(e).Limits.Delete(ctx, connect.NewRequest(&heddlev1.LimitServiceDeleteRequest{Match: match}))
	}))
	return err
}

// CloseResource lets no job start that uses a name for a while, as for maintenance. When it
// opens, one job may run, and one more for each that ends.
func (c *Client) CloseResource(ctx context.Context, name string, d time.Duration) error {
	_, err := callLimitService(ctx, c, "close "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.LimitServiceCloseResponse], error) {
		return rpc.API(e).Limits.Close(ctx, connect.NewRequest(&heddlev1.LimitServiceCloseRequest{Resource: name, For: durationpb.New(d)}))
	})
	return err
}

// OpenResource opens a name at once. It returns ErrNotFound if it is not closed.
func (c *Client) OpenResource(ctx context.Context, name string) error {
	_, err := callLimitService(ctx, c, "open "+name, repeatableRemoval(func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.LimitServiceOpenResponse], error) {
		return rpc.API(e).Limits.Open(ctx, connect.NewRequest(&heddlev1.LimitServiceOpenRequest{Resource: name}))
	}))
	return err
}

// callLimitService calls the LimitService. All of its methods may be repeated.
func callLimitService[T any](ctx context.Context, c *Client, what string, do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) (*T, error) {
	return callFeature(ctx, c, "limits", what, do)
}

// callFeature makes a repeatable call of a method that older engines lack. feature names what they do not support.
func callFeature[T any](ctx context.Context, c *Client, feature, what string, do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) (*T, error) {
	return call(ctx, c, what, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*T, error) {
		msg, err := messageOf(do(ctx, e))
		if rpc.IsUnknownMethod(err) {
			err = connect.NewError(connect.CodeFailedPrecondition, errors.New("the engine does not support "+feature+"; upgrade it"))
		}
		return msg, err
	})
}
