import type { Run } from "./run.js";
import type { Work } from "./submission.js";

/** An outgoing submission, as seen by client middleware. */
export interface OutgoingWork {
  /** The job kind, the flow kind prefixed with "flow:", or the workflow name. */
  readonly name: string;
  readonly work: Work;
  /** Headers for all jobs in the submission. Add yours before you call `next`. */
  readonly headers: Record<string, string>;
}

/** An outgoing message to a flow, or an outgoing signal to a wait node, as seen by client middleware. */
export interface OutgoingMessage {
  /** The name of the signal. */
  readonly signal: string;
  /** Headers for the receiving flow. Add yours before you call `next`. Wait nodes in a graph do not receive headers. */
  readonly headers: Record<string, string>;
}

/** Intercepts a client's submissions and messages. Each method must call `next` and return its result, or throw to reject. */
export interface ClientMiddleware {
  /** Wraps every submission, including the flow that `postOrStart` submits. */
  submit?(outgoing: OutgoingWork, next: () => Promise<Run>): Promise<Run>;
  /** Wraps the sending of every message and signal, but not the wait for a reply. */
  message?(outgoing: OutgoingMessage, next: () => Promise<void>): Promise<void>;
}

/** Calls `send` inside the `submit` of each middleware, the first one outermost. */
export function aroundSubmit(middleware: readonly ClientMiddleware[], outgoing: OutgoingWork, send: () => Promise<Run>): Promise<Run> {
  return middleware.reduceRight((next, each) => () => (each.submit ? each.submit(outgoing, next) : next()), send)();
}

/** Calls `send` inside the `message` of each middleware, the first one outermost. */
export function aroundMessage(middleware: readonly ClientMiddleware[], outgoing: OutgoingMessage, send: () => Promise<void>) {
  return middleware.reduceRight((next, each) => () => (each.message ? each.message(outgoing, next) : next()), send)();
}
