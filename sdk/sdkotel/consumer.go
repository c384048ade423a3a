package sdkotel

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// consumer records the attempts of a worker.
type consumer struct {
	tracer   trace.Tracer
	carrier  carrier
	maxSpans int
	maxAge   time.Duration
	sizes    sizes
	consumed metric.Int64Counter
	took     metric.Float64Histogram
}

func newConsumer(o Options) *consumer {
	m := o.meter()
	return &consumer{
		tracer: o.tracer(), carrier: carrier{o.Propagator}, maxSpans: o.MaxSpans, maxAge: o.MaxAge,
		consumed: instrument(m.Int64Counter("messaging.client.consumed.messages", metric.WithUnit("{message}"),
			metric.WithDescription("Number of messages that were delivered to the application."))),
		took: instrument(m.Float64Histogram("messaging.process.duration", metric.WithUnit("s"), seconds,
			metric.WithDescription("Duration of processing operation."))),
	}
}

func (c *consumer) wrap(next heddle.HandlerFunc) heddle.HandlerFunc {
	return func(ctx context.Context, args []byte) ([]byte, error) {
		a := attempt.From(ctx)
		if a == nil {
			return next(ctx, args)
		}
		began, job := time.Now(), heddle.JobInfo(ctx)
		attrs := []attribute.KeyValue{
			system, semconv.MessagingOperationName("process"), semconv.MessagingOperationTypeProcess,
			semconv.MessagingDestinationName(job.Queue), kindKey.String(job.Kind),
		}
		ctx, span := c.start(ctx, job, attrs)
		a.TraceStep = c.wrapStep
		a.AfterMessage = c.afterMessage
		c.consumed.Add(ctx, 1, metric.WithAttributes(attrs...))
		return observe(func() ([]byte, error) { return next(ctx, args) }, func(err error) {
			cause := context.Cause(ctx)
			answer := attempt.Output{Err: err}
			end, _ := a.EndOf(&answer, cause)
			attrs = append(attrs, finish(span, end, answer.Err, cause)...)
			c.took.Record(ctx, time.Since(began).Seconds(), metric.WithAttributes(attrs...))
		})
	}
}

// start begins the span of an attempt, in the trace of its job or in a new one.
func (c *consumer) start(ctx context.Context, job heddle.Info, attrs []attribute.KeyValue) (context.Context, trace.Span) {
	opts := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(attrs...),
		trace.WithAttributes(semconv.MessagingMessageID(job.ID()), semconv.MessagingMessageConversationID(job.WorkflowID), attemptKey.Int(job.Attempt)),
	}
	if job.Name != "" {
		opts = append(opts, trace.WithAttributes(nameKey.String(job.Name)))
	}
	ctx = c.carrier.Extract(ctx, job.Headers)
	from := trace.SpanContextFromContext(ctx)
	if from.IsValid() {
		opts = append(opts, trace.WithLinks(trace.Link{SpanContext: from}))
	}
	began, ok := header.TraceBegan(job.Headers)
	if !ok {
		began = job.CreatedAt
	}
	if !c.continues(from, job.Node, began) {
		opts, began = append(opts, trace.WithNewRoot()), time.Now()
	}
	ctx, span := c.tracer.Start(ctx, "process "+job.Kind, opts...)
	return context.WithValue(ctx, beganKey{span.SpanContext().TraceID()}, began), span
}

// continues reports whether an attempt belongs in the trace that its job comes from.
func (c *consumer) continues(from trace.SpanContext, node int, began time.Time) bool {
	switch {
	case !from.IsValid(): // the run has no caller, and attempts that shared a trace would give it several roots
		return false
	case c.maxSpans < 0, c.maxAge > 0 && time.Since(began) > c.maxAge:
		return false
	case !from.IsSampled(): // new traces would be sampled anew, a million times
		return true
	}
	return node <= c.maxSpans && c.sizes.add(from.TraceID()) <= c.maxSpans
}

// wrapStep gives a step a span. Its name leaves out the item or number, as in "page/7" and "charge#2".
func (c *consumer) wrapStep(name string, do attempt.StepFunc) attempt.StepFunc {
	short := name
	if i := strings.IndexAny(name, "/#"); i > 0 {
		short = name[:i]
	}
	return func(ctx context.Context) ([]byte, error) {
		ctx, span := c.tracer.Start(ctx, "step "+short, trace.WithAttributes(stepKey.String(name)))
		if span.IsRecording() {
			c.sizes.add(span.SpanContext().TraceID())
		}
		return observe(func() ([]byte, error) { return do(ctx) }, func(err error) {
			cause := context.Cause(ctx)
			end := attempt.Classify(err, cause)
			if a := attempt.From(ctx); a != nil && a.Lease.GetFlow() {
				end = end.InFlow()
			}
			finish(span, end, err, cause)
		})
	}
}

// observe calls do, and then ended with its error, also if do panics or ends its goroutine. A panic continues.
func observe(do func() ([]byte, error), ended func(error)) (result []byte, err error) {
	returned := false
	defer func() {
		if returned {
			ended(err)
			return
		}
		p := recover()
		ended(attempt.NewPanicError(p))
		if p != nil {
			panic(p)
		}
	}()
	result, err = do()
	returned = true
	return result, err
}

var endings = map[heddlev1.Ending]string{
	heddlev1.Ending_ENDING_SUCCEEDED: "succeeded", heddlev1.Ending_ENDING_FAILED: "failed", heddlev1.Ending_ENDING_FAILED_NO_RETRY: "failed",
	heddlev1.Ending_ENDING_TIMEOUT: "failed", heddlev1.Ending_ENDING_SNOOZED: "snoozed", heddlev1.Ending_ENDING_PARKED: "parked",
	heddlev1.Ending_ENDING_CANCELLED: "cancelled", heddlev1.Ending_ENDING_RELEASED: "given_back", heddlev1.Ending_ENDING_SKIPPED: "skipped",
}

// finish ends the span of an attempt or a step, and returns the attributes that say how it went. Only
// a failure is an error. cause is that of the context.
func finish(span trace.Span, end attempt.End, err, cause error) []attribute.KeyValue {
	ending := endings[end.Ending]
	if end.LeaseLost {
		ending = "lease_lost"
	} else if end.Declined() { // a declined flow reports a failure, but it only waits, like a declined job
		ending = endings[heddlev1.Ending_ENDING_SNOOZED]
	}
	attrs := []attribute.KeyValue{endingKey.String(ending)}
	if end.Failed() {
		stack, why := end.Cause(err, cause)
		attrs = append(attrs, attemptError(why))
		var more []trace.EventOption
		if stack != "" {
			more = append(more, trace.WithAttributes(semconv.ExceptionStacktrace(stack)))
		}
		// An exporter refuses a whole batch of spans for a text that is not UTF-8.
		text := strings.ToValidUTF8(why.Error(), "\uFFFD")
		span.AddEvent(semconv.ExceptionEventName, append(more,
			trace.WithAttributes(semconv.ExceptionType(attrs[1].Value.AsString()), semconv.ExceptionMessage(text)))...)
		span.SetStatus(codes.Error, text)
	}
	span.SetAttributes(attrs...)
	span.End()
	return attrs
}

// attemptError returns the attribute error.type.
func attemptError(err error) attribute.KeyValue {
	switch {
	case errors.Is(err, heddle.ErrPanic):
		return semconv.ErrorTypeKey.String("panic")
	case errors.Is(err, heddle.ErrTimeout):
		return semconv.ErrorTypeKey.String("timeout")
	}
	for c := attempt.ControlOf(err); c != nil; c = attempt.ControlOf(err) { // NoRetry and the like say nothing about the cause
		err = c.Err
	}
	return semconv.ErrorType(err)
}
