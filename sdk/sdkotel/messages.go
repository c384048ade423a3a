package sdkotel

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/codes"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/heddle-io/heddle/internal/protocol/header"
	heddle "github.com/heddle-io/heddle/sdk"
)

// wrapMessage gives a span to the sending of a message or a signal.
func (p *producer) wrapMessage(next heddle.MessageFunc) heddle.MessageFunc {
	return func(ctx context.Context, m heddle.OutgoingMessage) error {
		ctx, span := p.startSpan(ctx, "send "+m.Signal, trace.WithSpanKind(trace.SpanKindProducer),
			trace.WithAttributes(system, semconv.MessagingOperationName("send"), semconv.MessagingOperationTypeSend, signalKey.String(m.Signal)))
		defer span.End()
		if m.RunID != "" {
			span.SetAttributes(semconv.MessagingMessageConversationID(m.RunID))
		}
		err := next(ctx, m)
		if err != nil {
			span.SetAttributes(submitError(err))
			span.SetStatus(codes.Error, strings.ToValidUTF8(err.Error(), "\uFFFD"))
		}
		return err
	}
}

// afterMessage records that a flow has received a message, and returns a context in the sender's trace. The parent of
// what follows is the sender's span, because later rounds know no other. The flow keeps its own baggage.
func (c *consumer) afterMessage(round context.Context, signal string, headers map[string]string, isNew bool) context.Context {
	sender := trace.SpanContextFromContext(c.carrier.Extract(round, headers))
	if !sender.IsValid() {
		return round
	}
	job := heddle.JobInfo(round)
	began, ok := header.TraceBegan(headers)
	if !ok {
		began = job.CreatedAt
	}
	ctx := round
	linked := sender
	if c.followsSender(sender, began) {
		ctx = context.WithValue(trace.ContextWithSpanContext(round, sender), beganKey{sender.TraceID()}, began)
		linked = trace.SpanContextFromContext(round)
	}
	if isNew {
		_, span := c.tracer.Start(ctx, "receive "+signal, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithLinks(trace.Link{SpanContext: linked}),
			trace.WithAttributes(system, semconv.MessagingOperationName("receive"), semconv.MessagingOperationTypeReceive,
				signalKey.String(signal), kindKey.String(job.Kind), semconv.MessagingMessageConversationID(job.WorkflowID)))
		if span.IsRecording() {
			c.sizes.add(span.SpanContext().TraceID())
		}
		span.End()
	}
	return ctx
}

// followsSender reports whether the work after a message belongs in its sender's trace. A trace that is not sampled
// must not take spans out of one that is.
func (c *consumer) followsSender(sender trace.SpanContext, began time.Time) bool {
	isTooOld := c.maxAge > 0 && time.Since(began) > c.maxAge
	return sender.IsSampled() && !isTooOld && c.sizes.of(sender.TraceID()) < c.maxSpans
}
