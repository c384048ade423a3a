import type { MeterProvider, TextMapPropagator, TracerProvider } from "@opentelemetry/api";
import type { Duration } from "../values/duration.js";

/** The settings of the middleware. Most programs need none. */
export interface OtelOptions {
  /** Default: the global tracer provider. */
  tracerProvider?: TracerProvider;
  /** Default: the global meter provider. */
  meterProvider?: MeterProvider;
  /** Writes the trace context into headers, and reads it. Default: the global one, which OpenTelemetry's SDK sets. */
  propagator?: TextMapPropagator;
  /** After this many spans in one trace, further work starts new traces that link to the original. Default 2,000. */
  maxSpans?: number;
  /** How long new attempts are added to a trace, measured from the trace's first submission. Default 24 hours. */
  maxAge?: Duration;
}
