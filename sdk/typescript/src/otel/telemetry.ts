// What clients and workers share: the providers, the headers of a trace, and the sizes of recent traces.
import * as otel from "@opentelemetry/api";
import { checkInteger, checkKeys } from "../values/check.js";
import { toMillis } from "../values/duration.js";
import { storableText } from "../worker/ending.js";
import type { OtelOptions } from "./options.js";

type Headers = Readonly<Record<string, string>>;

const scope = "@heddle-io/sdk";
const schema = { schemaUrl: "https://opentelemetry.io/schemas/1.41.0" };
// This header has the time at which the trace began, and the names of the headers that carry it.
const traceHeader = "heddle-trace";
const maxHeaderBytes = 8 << 10;
const beganKey = otel.createContextKey("heddle: when the trace began");
// So many other traces have to get a span before a size is forgotten.
const tracesPerGeneration = 8192;
// These are the buckets that the conventions advise, and more for jobs that take minutes.
const secondsBuckets = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 30, 60, 300, 900, 3600];

// Another spelling than the propagator's own can only be the submitter's, and the submitter's headers win.
const anyCase: otel.TextMapGetter<Headers> = {
  keys: Object.keys,
  get(headers, key) {
    const [otherSpelling] = Object.keys(headers).filter((name) => name !== key && name.toLowerCase() === key.toLowerCase()).sort();
    return headers[otherSpelling ?? key];
  },
};

/** The OpenTelemetry of one client or worker. */
export class Telemetry {
  readonly tracer: otel.Tracer;
  readonly maxSpans: number;
  readonly maxAgeMs: number;
  readonly #propagator: Pick<otel.TextMapPropagator, "inject" | "extract">;
  readonly #meterProvider: otel.MeterProvider | undefined;
  #meters: { provider: otel.MeterProvider; instruments: ReturnType<typeof createInstruments> } | undefined;
  #sizes = new Map<string, number>();
  #olderSizes = new Map<string, number>();

  constructor(options: OtelOptions) {
    checkKeys("options", options, ["tracerProvider", "meterProvider", "propagator", "maxSpans", "maxAge"]);
    this.tracer = (options.tracerProvider ?? otel.trace.getTracerProvider()).getTracer(scope, undefined, schema);
    this.maxSpans = options.maxSpans ?? 2000;
    checkInteger("maxSpans", this.maxSpans, 1);
    this.maxAgeMs = toMillis(options.maxAge ?? "24h", "maxAge");
    this.#propagator = options.propagator ?? otel.propagation;
    this.#meterProvider = options.meterProvider;
  }

  /** The provider is looked up each time, because a program may set the global one after it has made its client. */
  get instruments() {
    const provider = this.#meterProvider ?? otel.metrics.getMeterProvider();
    if (this.#meters?.provider !== provider) this.#meters = { provider, instruments: createInstruments(provider) };
    return this.#meters.instruments;
  }

  /** Returns the headers that carry a context. Baggage that is too long is left out, so that it fails no submission. */
  headersOf(context: otel.Context): Record<string, string> {
    const all: Record<string, string> = {};
    this.#propagator.inject(context, all, otel.defaultTextMapSetter);
    const headers = Object.fromEntries(Object.entries(all).filter(([, value]) => value && Buffer.byteLength(value) <= maxHeaderBytes));
    const names = Object.keys(headers).sort();
    if (names.length === 0) return headers;
    const noted = context.getValue(beganKey) as { traceId: string; began: number } | undefined;
    const began = noted && noted.traceId === otel.trace.getSpanContext(context)?.traceId ? noted.began : Date.now();
    return { ...headers, [traceHeader]: [began, ...names].join(",") };
  }

  /** Reads headers. `began` is when their trace began, if they say so, and `span` is undefined if they have no trace. */
  read(headers: Headers) {
    const context = this.#propagator.extract(otel.ROOT_CONTEXT, headers, anyCase);
    const span = otel.trace.getSpanContext(context);
    const began = Number.parseInt(headers[traceHeader] ?? "", 10) || undefined;
    return { context, began, span: span && otel.isSpanContextValid(span) ? span : undefined };
  }

  /** Returns how many spans were counted for a trace. */
  sizeOf({ traceId }: otel.SpanContext): number {
    return this.#sizes.get(traceId) ?? this.#olderSizes.get(traceId) ?? 0;
  }

  /** Counts one more span, and reports whether its trace has room for it. One that is not sampled always has. */
  countSpan(inTraceOf: otel.SpanContext): boolean {
    if (!isSampled(inTraceOf)) return true;
    const size = this.sizeOf(inTraceOf) + 1;
    if (this.#sizes.size >= tracesPerGeneration) {
      this.#olderSizes = this.#sizes;
      this.#sizes = new Map();
    }
    this.#sizes.set(inTraceOf.traceId, size);
    return size <= this.maxSpans;
  }
}

function createInstruments(provider: otel.MeterProvider) {
  const meter = provider.getMeter(scope, undefined, schema);
  const counter = (name: string, description: string) => meter.createCounter(name, { description, unit: "{message}" });
  const histogram = (name: string, description: string) =>
    meter.createHistogram(name, { description, unit: "s", advice: { explicitBucketBoundaries: secondsBuckets } });
  return {
    sent: counter("messaging.client.sent.messages", "Number of messages producer attempted to send to the broker."),
    consumed: counter("messaging.client.consumed.messages", "Number of messages that were delivered to the application."),
    send: histogram("messaging.client.operation.duration", "Duration of messaging operation initiated by a producer or consumer client."),
    process: histogram("messaging.process.duration", "Duration of processing operation."),
  };
}

/** Reports whether the spans of a trace are recorded. */
export function isSampled(span: otel.SpanContext): boolean {
  return (span.traceFlags & otel.TraceFlags.SAMPLED) !== 0;
}

/** Notes in a context when its trace began, in Unix milliseconds. */
export function withBeginning(context: otel.Context, began: number): otel.Context {
  return context.setValue(beganKey, { traceId: otel.trace.getSpanContext(context)?.traceId, began });
}

/** Returns the attributes that name an operation. */
export function operation(name: string, type = name): otel.Attributes {
  return { "messaging.system": "heddle", "messaging.operation.name": name, "messaging.operation.type": type };
}

/** Marks a span as failed. An exporter may refuse a whole batch for half a character. */
export function markFailed(span: otel.Span, type: string, text: string, stack?: string): void {
  const message = storableText(text, 4096);
  span.setAttribute("error.type", type);
  span.setStatus({ code: otel.SpanStatusCode.ERROR, message });
  span.recordException({ name: type, message, stack: stack && storableText(stack, 16_384) });
}
