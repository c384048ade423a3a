package sdkotel

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	heddle "github.com/heddle-io/heddle/sdk"
)

// producer records the submissions of a client.
type producer struct {
	tracer   trace.Tracer
	carrier  carrier
	maxSpans int
	sizes    sizes
	sent     metric.Int64Counter
	took     metric.Float64Histogram
}

func newProducer(o Options) *producer {
	m := o.meter()
	if o.MaxSpans < 0 { // that is about attempts
		o.MaxSpans = defaultMaxSpans
	}
	return &producer{
		tracer: o.tracer(), carrier: carrier{o.Propagator}, maxSpans: o.MaxSpans,
		sent: instrument(m.Int64Counter("messaging.client.sent.messages", metric.WithUnit("{message}"),
			metric.WithDescription("Number of messages producer attempted to send to the broker."))),
		took: instrument(m.Float64Histogram("messaging.client.operation.duration", metric.WithUnit("s"), seconds,
			metric.WithDescription("Duration of messaging operation initiated by a producer or consumer client."))),
	}
}

func (p *producer) wrap(next heddle.SubmitFunc) heddle.SubmitFunc {
	return func(ctx context.Context, w heddle.Work) (run *heddle.Run, err error) {
		if ctx == nil { // the client says what is wrong
			return next(ctx, w)
		}
		began := time.Now()
		ctx, span, attrs := p.start(ctx, w)
		defer span.End() // also if a sequence of jobs panics

		run, err = next(ctx, w)
		if err != nil {
			kind := submitError(err)
			attrs = append(attrs, kind)
			span.SetAttributes(kind)
			span.SetStatus(codes.Error, err.Error())
		} else if run != nil {
			span.SetAttributes(semconv.MessagingMessageConversationID(run.ID()), submittedKey.String(run.Submitted()))
			if _, alone := w.(heddle.Job); alone {
				span.SetAttributes(semconv.MessagingMessageID(heddle.Info{WorkflowID: run.ID(), Node: 1}.ID()))
			}
		}
		set := metric.WithAttributeSet(attribute.NewSet(attrs...))
		p.sent.Add(ctx, 1, set)
		p.took.Record(ctx, time.Since(began).Seconds(), set)
		return run, err
	}
}

// start begins the span of a submission. It also returns the attributes that suit metrics.
func (p *producer) start(ctx context.Context, w heddle.Work) (context.Context, trace.Span, []attribute.KeyValue) {
	name := "submit"
	attrs := []attribute.KeyValue{system, semconv.MessagingOperationName("submit"), semconv.MessagingOperationTypeSend}
	opts := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindProducer)}
	switch w := w.(type) {
	case heddle.Job:
		name += " " + w.Kind()
		attrs = append(attrs, semconv.MessagingDestinationName(cmp.Or(w.Options().Queue, "default")), kindKey.String(w.Kind()))
	case *heddle.Workflow:
		if w != nil && w.Name() != "" {
			name += " " + w.Name()
			opts = append(opts, trace.WithAttributes(workflowKey.String(w.Name())))
		}
	}
	ctx, span := p.startSpan(ctx, name, append(opts, trace.WithAttributes(attrs...))...)
	return ctx, span, attrs
}

// startSpan begins a span in the caller's trace or, if that is full, in a new one.
func (p *producer) startSpan(ctx context.Context, name string, opts ...trace.SpanStartOption) (context.Context, trace.Span) {
	if caller := trace.SpanContextFromContext(ctx); caller.IsSampled() && p.sizes.add(caller.TraceID()) > p.maxSpans {
		opts = append(opts, trace.WithNewRoot(), trace.WithLinks(trace.Link{SpanContext: caller}))
	}
	return p.tracer.Start(ctx, name, opts...)
}

var submitErrors = []struct {
	is   error
	name string
}{
	{heddle.ErrInvalid, "invalid"}, {heddle.ErrAlreadyExists, "already_exists"}, {heddle.ErrRefused, "refused"},
	{heddle.ErrDenied, "denied"}, {heddle.ErrOverloaded, "overloaded"}, {heddle.ErrUnavailable, "unavailable"},
	{heddle.ErrNotFound, "not_found"}, {heddle.ErrRejected, "rejected"}, {heddle.ErrNoResult, "no_result"},
	{context.DeadlineExceeded, "timeout"}, {context.Canceled, "cancelled"},
}

// submitError returns the attribute error.type.
func submitError(err error) attribute.KeyValue {
	for _, e := range submitErrors {
		if errors.Is(err, e.is) {
			return semconv.ErrorTypeKey.String(e.name)
		}
	}
	return semconv.ErrorType(err)
}
