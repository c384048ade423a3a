import * as otel from "@opentelemetry/api";
import { ControlError } from "../control.js";
import { causesOf, LeaseLostError, messageOf, timeoutCode } from "../errors.js";
import { Ending } from "../gen/heddle/v1/worker_pb.js";
import { classify, type End, hasFailed, isDeclined } from "../worker/ending.js";
import type { ReceivedMessage, RunningAttempt, RunningStep, WorkerMiddleware } from "../worker/middleware.js";
import { isSampled, markFailed, operation, type Telemetry, withBeginning } from "./telemetry.js";

const endingNames: Partial<Record<Ending, string>> = {
  [Ending.SUCCEEDED]: "succeeded", [Ending.SNOOZED]: "snoozed", [Ending.PARKED]: "parked",
  [Ending.CANCELLED]: "cancelled", [Ending.RELEASED]: "given_back", [Ending.SKIPPED]: "skipped",
};

/** Records what a worker runs. */
export class Consumer implements WorkerMiddleware {
  readonly #telemetry: Telemetry;
  /** The context of each attempt. After a message, a flow's calls may belong to the trace of its sender instead. */
  readonly #contexts = new WeakMap<RunningAttempt, { own: otel.Context; sender?: otel.Context }>();

  constructor(telemetry: Telemetry) {
    this.#telemetry = telemetry;
  }

  async attempt(attempt: RunningAttempt, next: () => Promise<void>): Promise<void> {
    const began = performance.now();
    const { queue, kind } = attempt.context.job;
    const { instruments } = this.#telemetry;
    const attributes = { ...operation("process"), "messaging.destination.name": queue, "messaging.heddle.kind": kind };
    const { span, context } = this.#startSpan(attempt, attributes);
    const finish = (end: End, thrown?: unknown) =>
      instruments.process.record((performance.now() - began) / 1000, { ...attributes, ...endSpan(span, attempt, end, thrown) }, context);
    this.#contexts.set(attempt, { own: context });
    instruments.consumed.add(1, attributes, context);
    try {
      await otel.context.with(context, next);
    } catch (thrown) {
      finish(attempt.endAfter(thrown), thrown);
      throw thrown;
    }
    finish({ ending: attempt.parked ? Ending.PARKED : Ending.SUCCEEDED });
  }

  // The name of the span leaves out the item or number, as in "page/7" and "charge#2".
  async step({ name, attempt }: RunningStep, next: () => Promise<void>): Promise<void> {
    const parent = this.#contextOf(attempt);
    const attributes = { "messaging.heddle.step.name": name };
    const span = this.#telemetry.tracer.startSpan(`step ${name.split(/[/#]/)[0] || name}`, { attributes }, parent);
    this.#telemetry.countSpan(span.spanContext());
    try {
      await otel.context.with(otel.trace.setSpan(parent, span), next);
    } catch (thrown) {
      const end = classify(thrown, attempt.abortReason);
      const isSkipInFlow = end.ending === Ending.SKIPPED && attempt.context.job.kind.startsWith("flow:");
      endSpan(span, attempt, isSkipInFlow ? { ...end, ending: Ending.FAILED_NO_RETRY } : end, thrown);
      throw thrown;
    }
    endSpan(span, attempt, { ending: Ending.SUCCEEDED });
  }

  headers(attempt: RunningAttempt): Record<string, string> {
    return this.#telemetry.headersOf(this.#contextOf(attempt));
  }

  // The parent of what follows is the sender's span, because later rounds know no other. The flow keeps its own baggage.
  received(attempt: RunningAttempt, { signal, headers, isNew }: ReceivedMessage): void {
    const telemetry = this.#telemetry;
    const { job, runId } = attempt.context;
    const contexts = this.#contexts.get(attempt)!;
    const { span: sender, began = job.createdAt.getTime() } = telemetry.read(headers);
    // A trace that is not sampled must not take spans out of one that is.
    const follows = sender && isSampled(sender) && !this.#isTooOld(began) && telemetry.sizeOf(sender) < telemetry.maxSpans;
    contexts.sender = follows ? withBeginning(otel.trace.setSpanContext(contexts.own, sender), began) : undefined;
    if (!sender || !isNew) return;
    const links = [{ context: follows ? otel.trace.getSpanContext(contexts.own)! : sender }];
    const attributes = {
      ...operation("receive"),
      "messaging.heddle.signal": signal, "messaging.heddle.kind": job.kind, "messaging.message.conversation_id": runId,
    };
    const options = { kind: otel.SpanKind.CONSUMER, links, attributes };
    const span = telemetry.tracer.startSpan(`receive ${signal}`, options, contexts.sender ?? contexts.own);
    telemetry.countSpan(span.spanContext());
    span.end();
  }

  // A handler may have begun spans of its own. Without a context manager, there is no active span.
  #contextOf(attempt: RunningAttempt): otel.Context {
    const contexts = this.#contexts.get(attempt);
    if (!contexts) return otel.context.active();
    const isInHandlersSpan = !attempt.context.job.kind.startsWith("flow:") && otel.trace.getActiveSpan();
    return isInHandlersSpan ? otel.context.active() : (contexts.sender ?? contexts.own);
  }

  #startSpan({ context: { job, runId, node } }: RunningAttempt, common: otel.Attributes) {
    const telemetry = this.#telemetry;
    const { context: parent, span: from, began = job.createdAt.getTime() } = telemetry.read(job.headers);
    // A trace that is not sampled has no limit, because new traces would each be sampled anew.
    const continues = from && !this.#isTooOld(began) && (!isSampled(from) || (node <= telemetry.maxSpans && telemetry.countSpan(from)));
    const attributes = {
      ...common, "messaging.message.id": job.id, "messaging.message.conversation_id": runId, "messaging.heddle.attempt": job.attempt,
      ...(job.name && { "messaging.heddle.job.name": job.name }),
    };
    const options = { kind: otel.SpanKind.CONSUMER, attributes, root: !continues, links: from ? [{ context: from }] : [] };
    const span = telemetry.tracer.startSpan(`process ${job.kind}`, options, parent);
    return { span, context: withBeginning(otel.trace.setSpan(parent, span), continues ? began : Date.now()) };
  }

  #isTooOld(began: number): boolean {
    return Date.now() - began > this.#telemetry.maxAgeMs;
  }
}

// Ends the span of an attempt or a step, and returns the attributes that say how it went. Only a failure is an error.
function endSpan(span: otel.Span, attempt: RunningAttempt, end: End, thrown?: unknown): otel.Attributes {
  const isLost = attempt.abortReason instanceof LeaseLostError;
  const ending = isDeclined(end) ? Ending.SNOOZED : end.ending; // A declined flow reports a failure, but it only waits.
  const attributes: otel.Attributes = { "messaging.heddle.ending": isLost ? "lease_lost" : (endingNames[ending] ?? "failed") };
  if (hasFailed(end) && !isLost) {
    // noRetry and its like say nothing about the cause.
    const cause = causesOf(thrown).find((each): each is Error => each instanceof Error && !(each instanceof ControlError));
    const type = end.codes?.includes(timeoutCode) ? "timeout" : (cause?.name ?? "_OTHER");
    attributes["error.type"] = type;
    markFailed(span, type, messageOf(thrown), cause?.stack);
  }
  span.setAttributes(attributes);
  span.end();
  return attributes;
}
