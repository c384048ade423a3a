// Traces and metrics with OpenTelemetry. Spans, attributes and headers are those of Go's sdkotel, so a trace can cross languages.
import type { ClientMiddleware } from "../client/middleware.js";
import type { WorkerMiddleware } from "../worker/middleware.js";
import { Consumer } from "./consumer.js";
import type { OtelOptions } from "./options.js";
import { Producer } from "./producer.js";
import { Telemetry } from "./telemetry.js";

export type { OtelOptions };

/** Returns middleware that records submissions and messages, and sends the trace context with them. List it first. */
export function otelClient(options: OtelOptions = {}): ClientMiddleware {
  return new Producer(new Telemetry(options));
}

/** Returns middleware that records attempts and steps in the trace of their submitter. List it first. */
export function otelWorker(options: OtelOptions = {}): WorkerMiddleware {
  return new Consumer(new Telemetry(options));
}
