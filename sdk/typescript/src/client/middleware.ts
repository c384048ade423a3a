import type { Run } from "./run.js";
import type { Work } from "./submission.js";

/** Work on its way to the engine. */
export interface OutgoingWork {
  /** The kind of the job, "flow:" and the kind of the flow, or the name of the workflow. */
  readonly name: string;
  readonly work: Work;
  /** Headers for all its jobs. Add yours before you call `next`. */
  readonly headers: Record<string, string>;
}

/** A message on its way to a flow, or a signal on its way to a wait. */
export interface OutgoingMessage {
  /** The name of the signal. */
  readonly signal: string;
  /** Headers for the flow that receives it. Add yours before you call `next`. A wait in a graph takes none. */
  readonly headers: Record<string, string>;
}

/** Wraps what a client sends. A method calls `next` and returns its result, or throws to refuse. */
export interface ClientMiddleware {
  /** Wraps every submission, including the flow of `postOrStart`. */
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
