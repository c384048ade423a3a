package heddle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// HandlerFunc runs one job: JSON in, JSON out. Call [JobInfo] with ctx to see
// which job it is.
type HandlerFunc func(ctx context.Context, args []byte) (result []byte, err error)

// Parked reports whether a flow was suspended because it has to wait. Call it in worker middleware, after the handler
// returns, to distinguish a suspended flow from a successful one: both return a nil error.
func Parked(ctx context.Context) bool {
	a := attempt.From(ctx)
	return a != nil && a.RoundResult != nil && a.RoundResult.Parked
}

// Registry is where [Kind.Handle] and [Kind.Do] register handlers: a [Worker]
// or, in unit tests, the engine of package sdktest.
type Registry interface {
	Register(kind string, h HandlerFunc)
}

// SubmitFunc submits w, which is a [Job] or a [*Workflow]. Middleware can inspect w with [Job.Kind], [Job.Options] and
// [Workflow.Name].
type SubmitFunc func(ctx context.Context, w Work) (*Run, error)

var errForeignContext = errors.New("middleware called next with an unrelated context; derive it from the context that the middleware received")

// chainMiddleware returns next with middleware around it, the first one outermost. field names the list in errors.
func chainMiddleware[F MessageFunc | StepFunc](field string, middleware []func(F) F, next F) (F, error) {
	for i, wrap := range slices.Backward(middleware) {
		if wrap == nil {
			return nil, fmt.Errorf("%s[%d]: nil", field, i)
		}
		next = wrap(next)
		if next == nil {
			return nil, fmt.Errorf("%s[%d]: returned nil", field, i)
		}
	}
	return next, nil
}

// Propagator carries context values from the caller of Submit to the handler as
// text, for example a trace context, a tenant or a locale.
type Propagator interface {
	// Inject copies values from ctx into the headers of a submission.
	Inject(ctx context.Context, headers map[string]string)
	// Extract returns ctx with the values that the headers carry.
	Extract(ctx context.Context, headers map[string]string) context.Context
}

// inject returns the headers of the propagators together with the given ones, which win if both have a key. c may be nil.
func (c *Client) inject(ctx context.Context, headers map[string]string) map[string]string {
	if c == nil || len(c.cfg.Propagators) == 0 {
		return headers
	}
	all := make(map[string]string)
	for _, p := range c.cfg.Propagators {
		p.Inject(ctx, all)
	}
	maps.Copy(all, headers)
	return all
}

// extract lets the propagators add to a handler's context what the headers of its job carry.
func (c *Client) extract(ctx context.Context) context.Context {
	headers := attempt.From(ctx).Lease.GetOptions().GetHeaders()
	for _, p := range c.cfg.Propagators {
		ctx = p.Extract(ctx, headers)
	}
	if c.hasHooks() {
		ctx = context.WithValue(ctx, handlerClientKey{}, c)
	}
	return ctx
}

// handlerClientKey is the context key of the client whose worker runs a handler, if it has hooks.
type handlerClientKey struct{}

// hasHooks reports whether the client has propagators or middleware, which also apply to what its handlers send.
func (c *Client) hasHooks() bool {
	return len(c.cfg.Propagators)+len(c.cfg.Middleware)+len(c.cfg.MessageMiddleware) > 0
}

// clientOfHandler returns the client whose worker runs the handler of ctx. It is nil unless that has hooks.
func clientOfHandler(ctx context.Context) *Client {
	c, _ := ctx.Value(handlerClientKey{}).(*Client)
	return c
}

// headersForAddedJobs returns the propagators' headers for the jobs that the handler of ctx adds.
func headersForAddedJobs(ctx context.Context) map[string]string {
	return clientOfHandler(ctx).propagatedHeaders(ctx)
}

// propagatedHeaders returns the propagators' headers for jobs that are added to a workflow. They replace
// the workflow's own headers of the same keys, so empty ones are left out. c may be nil.
func (c *Client) propagatedHeaders(ctx context.Context) map[string]string {
	headers := c.inject(ctx, nil)
	maps.DeleteFunc(headers, func(_, value string) bool { return value == "" })
	return headers
}

// withHeaders returns fn, with headers for all jobs that it adds. A nil fn stays nil.
func withHeaders(headers map[string]string, fn func(g *Group)) func(g *Group) {
	if fn == nil {
		return nil
	}
	return func(g *Group) {
		g.builder.headers = headers
		fn(g)
	}
}
