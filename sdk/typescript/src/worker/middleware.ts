import type { JobContext } from "../context.js";
import { InvalidError } from "../errors.js";
import type { End } from "./ending.js";

/** A job attempt or a flow replay, as middleware sees it. All methods of a middleware get the same object. */
export interface RunningAttempt {
  readonly context: JobContext;
  /** A copy of the arguments, before schema validation. */
  readonly args: unknown;
  /** After `next` returns, true if the flow was suspended because it has to wait. */
  readonly parked: boolean;
  /** @internal */
  readonly abortReason: Error | undefined;
  /** @internal Returns the end that this error leads to. */
  endAfter(thrown: unknown): End;
}

/** One attempt of a step, as middleware sees it. */
export interface RunningStep {
  /** The step's name. In a flow, a repeated name includes its number, as in "charge#2". */
  readonly name: string;
  readonly attempt: RunningAttempt;
}

/** A message that the function of a flow reads. */
export interface ReceivedMessage {
  signal: string;
  headers: Record<string, string>;
  /** No earlier round has received it. */
  isNew: boolean;
}

/**
 * Intercepts the attempts and steps that a worker runs. Each wrapper awaits `next`, which throws if the work throws.
 * Middleware may throw its own error before or after `next`, but cannot change a result or turn a failure into a success.
 */
export interface WorkerMiddleware {
  /** Wraps every job attempt and every flow replay. */
  attempt?(attempt: RunningAttempt, next: () => Promise<void>): Promise<void>;
  /** Wraps each attempt of a step. It is not called for a step whose result is already stored. */
  step?(step: RunningStep, next: () => Promise<void>): Promise<void>;
  /** Returns headers for the jobs that a handler or a flow adds to its run. */
  headers?(attempt: RunningAttempt): Record<string, string>;
  /** @internal A flow reads a message. */
  received?(attempt: RunningAttempt, message: ReceivedMessage): void;
}

/** Runs work inside the method of each middleware that `enter` calls, the first one outermost. */
export async function throughMiddleware<T>(
  middleware: readonly WorkerMiddleware[],
  enter: (each: WorkerMiddleware, next: () => Promise<void>) => Promise<void>,
  work: () => Promise<T>,
): Promise<T> {
  let outcome: Promise<T> | undefined;
  const innermost = async () => {
    outcome ??= work();
    await outcome;
  };
  await middleware.reduceRight((next, each) => async () => enter(each, () => markHandled(next())), innermost)();
  if (!outcome) throw new InvalidError("middleware returned without calling next; call it, or throw an error");
  return outcome;
}

/** Returns the promise. If the user's code awaits it late or never, its rejection does not end the process. */
export function markHandled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
