import type { MeterProvider, TextMapPropagator, TracerProvider } from "@opentelemetry/api";
import type { Duration } from "../values/duration.js";

/** The settings of the middleware. Most programs need none. */
export interface OtelOptions {
  /** Default: the global one. */
  tracerProvider?: TracerProvider;
  /** Default: the global one. */
  meterProvider?: MeterProvider;
  /** Writes the trace context into headers, and reads it. Default: the global one, which OpenTelemetry's SDK sets. */
  propagator?: TextMapPropagator;
  /** After so many spans of one trace, further work begins traces of its own, with a link to the first. Default 2,000. */
  maxSpans?: number;
  /** How long attempts continue a trace, counted from its first submission. Default 24 hours. */
  maxAge?: Duration;
}
