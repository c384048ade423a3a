package sdkotel

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

var w3c = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})

// carrier is the heddle.Propagator of trace contexts.
type carrier struct {
	own propagation.TextMapPropagator // may be nil
}

// format looks at the global propagator each time, because a program may set it after it has made its client.
func (c carrier) format() propagation.TextMapPropagator {
	if c.own != nil {
		return c.own
	}
	if global := otel.GetTextMapPropagator(); len(global.Fields()) > 0 {
		return global
	}
	return w3c
}

// Inject writes the span and the baggage of ctx.
func (c carrier) Inject(ctx context.Context, headers map[string]string) {
	var names []string
	own := propagation.MapCarrier{}
	c.format().Inject(ctx, own)
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if len(own[name]) <= bounds.HeaderValue { // long baggage must not make a submission fail
			headers[name], names = own[name], append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	began, ok := ctx.Value(beganKey{trace.SpanContextFromContext(ctx).TraceID()}).(time.Time)
	if !ok {
		began = time.Now()
	}
	header.PutTrace(headers, began, names)
}

// Extract reads them. A span around the worker's Run is not the parent of any job, so it is left behind.
func (c carrier) Extract(ctx context.Context, headers map[string]string) context.Context {
	return c.format().Extract(trace.ContextWithSpanContext(ctx, trace.SpanContext{}), anyCaseHeaders{headers})
}

// anyCaseHeaders finds the headers of a job however their names are capitalized, as HTTP does.
type anyCaseHeaders struct{ propagation.MapCarrier }

// Get prefers another spelling to the propagator's own. Only the submitter can have written
// that one, and the submitter's headers win over those of propagators.
func (h anyCaseHeaders) Get(key string) string {
	found := key
	for name := range h.MapCarrier {
		isOtherSpelling := name != key && strings.EqualFold(name, key)
		if isOtherSpelling && (found == key || name < found) { // all workers choose the same one
			found = name
		}
	}
	return h.MapCarrier[found]
}

// beganKey is the context key for the time at which a trace began.
type beganKey struct{ trace trace.TraceID }
