// Package sdkotel records traces and metrics of clients and workers with OpenTelemetry.
// Wrap both configurations:
//
//	client, err := heddle.NewClient(sdkotel.Client(heddle.ClientConfig{Addrs: addrs}))
//	worker := heddle.NewWorker(client, sdkotel.Worker(heddle.WorkerConfig{}))
//
// Each submission gets a producer span, each attempt of a job and each round of a flow a
// consumer span, and each step that runs a span below that. They continue the trace of
// whoever submitted the work, until it is too large or too old: see [Options].
// What a flow does after a message continues the trace of its sender.
//
// Attributes and metrics follow version 1.41 of the semantic conventions for messaging.
// Those are not stable yet, so a release may rename what they rename. docs/tracing.md
// lists all of them.
//
// The package starts no goroutine, and exports nothing by itself: your program sets up the
// providers.
package sdkotel

import (
	"cmp"
	"slices"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	"go.opentelemetry.io/otel/trace"

	heddle "github.com/heddle-io/heddle/sdk"
)

// Options are the settings of [Client] and [Worker]. The zero value is right for most programs.
type Options struct {
	// TracerProvider creates the spans. If nil, the global one is used.
	TracerProvider trace.TracerProvider
	// MeterProvider creates the metrics. If nil, the global one is used.
	MeterProvider metric.MeterProvider
	// Propagator writes the trace context into the headers of jobs, and reads it from there.
	// If nil, the global one is used or, while none is set, W3C Trace Context and Baggage.
	Propagator propagation.TextMapPropagator
	// MaxSpans keeps traces small enough to be opened. Only so many nodes of a workflow
	// continue its trace, and a client or worker continues a trace only until it has added so many
	// spans. Further submissions and attempts begin traces of their own, with a link to the
	// first. Default 2,000. With a negative value, every attempt begins its own.
	MaxSpans int
	// MaxAge is how long attempts continue a trace, counted from its first submission. Later ones
	// begin traces of their own, with a link. So a flow that never ends, or a job that
	// submits its successor, does not make a trace that never ends. Default 24 hours; a negative
	// value sets no limit.
	MaxAge time.Duration
}

const (
	defaultMaxSpans = 2000
	defaultMaxAge   = 24 * time.Hour

	scope = "github.com/heddle-io/heddle/sdk/sdkotel"
)

// The attributes for which the conventions have no name.
const (
	kindKey      = attribute.Key("messaging.heddle.kind")
	workflowKey  = attribute.Key("messaging.heddle.workflow.name")
	submittedKey = attribute.Key("messaging.heddle.submitted")
	nameKey      = attribute.Key("messaging.heddle.job.name")
	attemptKey   = attribute.Key("messaging.heddle.attempt")
	endingKey    = attribute.Key("messaging.heddle.ending")
	signalKey    = attribute.Key("messaging.heddle.signal")
	stepKey      = attribute.Key("messaging.heddle.step.name")
)

var system = semconv.MessagingSystemKey.String("heddle")

// Client returns cfg with a propagator for the trace context, and with middleware, before all
// other, that records submissions and messages. Use it in programs that only run a worker too: the client hands the
// context on to the jobs that handlers and flows add. If there are several options, the last one counts.
func Client(cfg heddle.ClientConfig, opts ...Options) heddle.ClientConfig {
	p := newProducer(chosen(opts))
	cfg.Propagators = append(slices.Clip(cfg.Propagators), p.carrier)
	cfg.Middleware = slices.Insert(slices.Clip(cfg.Middleware), 0, p.wrap)
	cfg.MessageMiddleware = slices.Insert(slices.Clip(cfg.MessageMiddleware), 0, p.wrapMessage)
	return cfg
}

// Worker returns cfg with middleware, before all other, that records attempts and their steps.
// Handlers find the span in their context. If there are several options, the last one counts.
func Worker(cfg heddle.WorkerConfig, opts ...Options) heddle.WorkerConfig {
	cfg.Middleware = slices.Insert(slices.Clip(cfg.Middleware), 0, newConsumer(chosen(opts)).wrap)
	return cfg
}

// chosen returns the options that count, with their defaults.
func chosen(opts []Options) Options {
	var o Options
	if len(opts) > 0 {
		o = opts[len(opts)-1]
	}
	if o.TracerProvider == nil {
		o.TracerProvider = otel.GetTracerProvider()
	}
	if o.MeterProvider == nil {
		o.MeterProvider = otel.GetMeterProvider()
	}
	o.MaxSpans, o.MaxAge = cmp.Or(o.MaxSpans, defaultMaxSpans), cmp.Or(o.MaxAge, defaultMaxAge)
	return o
}

func (o Options) tracer() trace.Tracer {
	return o.TracerProvider.Tracer(scope, trace.WithSchemaURL(semconv.SchemaURL))
}

func (o Options) meter() metric.Meter {
	return o.MeterProvider.Meter(scope, metric.WithSchemaURL(semconv.SchemaURL))
}

// seconds are the buckets that the conventions advise, and more for jobs that take minutes.
var seconds = metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 30, 60, 300, 900, 3600)

// instrument passes the error of creating one to OpenTelemetry's handler. The instrument can be used all the same.
func instrument[T any](i T, err error) T {
	if err != nil {
		otel.Handle(err)
	}
	return i
}
