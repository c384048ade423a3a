package heddle

import (
	"context"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// StepFunc runs one step of a job or a flow, and returns its result as JSON. In a flow, a repeated name has its
// number, as in "charge#2". [JobInfo] and [IdempotencyKey] work with ctx.
type StepFunc func(ctx context.Context, name string) (result []byte, err error)

// stepWorkKey is the context key of the work that ends the chain of step middleware.
type stepWorkKey struct{}

// withStepMiddleware returns a handler whose steps pass middleware.
func withStepMiddleware(h HandlerFunc, middleware []func(StepFunc) StepFunc) (HandlerFunc, error) {
	if len(middleware) == 0 {
		return h, nil
	}
	chain, err := chainMiddleware("step middleware", middleware, func(ctx context.Context, _ string) ([]byte, error) {
		do, ok := ctx.Value(stepWorkKey{}).(attempt.StepFunc)
		if !ok {
			return nil, errForeignContext
		}
		return do(ctx)
	})
	wrap := func(name string, do attempt.StepFunc) attempt.StepFunc {
		return func(ctx context.Context) ([]byte, error) {
			return chain(context.WithValue(ctx, stepWorkKey{}, do), name)
		}
	}
	return func(ctx context.Context, args []byte) ([]byte, error) {
		attempt.From(ctx).WrapStep = wrap
		return h(ctx, args)
	}, err
}
