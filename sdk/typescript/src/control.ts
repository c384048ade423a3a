// The errors by which a handler says what should happen to its job next.
import { causesOf, declinedCode, HeddleError, messageOf } from "./errors.js";
import { Ending } from "./gen/heddle/v1/worker_pb.js";
import { shareClasses } from "./values/copies.js";
import { type Duration, toMillis } from "./values/duration.js";

/** An error that overrides the retry policy. {@link noRetry} and the related functions return one. */
export class ControlError extends HeddleError {
  /** @internal */
  readonly ending: Ending;
  /** The delay before the job runs again, if the error specifies one. */
  readonly delayMs?: number;
  /** The resource that throttled the job. */
  readonly throttled?: string;

  /** @internal */
  constructor(message: string, control: { ending: Ending; delayMs?: number; throttled?: string; cause?: unknown; codes?: string[] }) {
    super(message, control);
    this.ending = control.ending;
    this.delayMs = control.delayMs;
    this.throttled = control.throttled;
  }
}

const maxAdvisedNames = 20;

/** Leaves a job or a flow to a worker with newer code. The attempt chooses the delay. */
export class DeclinedError extends ControlError {
  /** `problem` continues the words "this worker", and must not quote a value. `unlisted` has the names that `owner` would have to list. */
  constructor(problem: string, unlisted: readonly string[] = [], owner = "this kind") {
    const list = JSON.stringify(unlisted.slice(0, maxAdvisedNames)).replaceAll('","', '", "');
    const advice = unlisted.length > 0 ? `; if you added it, deploy the new workers; if you removed it, add versioned: ${list} to the declaration of ${owner}` : "";
    super(`waits for newer code: this worker ${problem}${advice}`, { ending: Ending.SNOOZED, codes: [declinedCode] });
  }
}

/** Wraps an error or a message. Throw the returned error to fail the job permanently, regardless of its retry policy. */
export function noRetry(error: unknown): ControlError {
  return new ControlError(messageOf(error), { ending: Ending.FAILED_NO_RETRY, cause: error });
}

/** Wraps an error or a message. Throw the returned error to retry the job after this delay. This uses up an attempt. */
export function retryAfter(error: unknown, delay: Duration): ControlError {
  // On the wire, a delay of zero would leave the choice to the retry policy.
  return new ControlError(messageOf(error), { ending: Ending.FAILED, delayMs: delayMillis(delay) || 0.001, cause: error });
}

/** Throw the returned error to run the job again after a delay, without using up an attempt. */
export function snooze(delay: Duration): ControlError {
  const delayMs = delayMillis(delay);
  return new ControlError(`snoozed for ${delayMs / 1000}s`, { ending: Ending.SNOOZED, delayMs });
}

/**
 * Throw the returned error when a provider rate limits you. This does not use up an attempt. If the job lists the resource
 * in `uses`, no job that uses the resource starts until the delay has passed. The default delay is one minute.
 */
export function throttled(resource: string, delay: Duration = 0): ControlError {
  const delayMs = delayMillis(delay) || 60_000;
  return new ControlError(`${resource} is throttled for ${delayMs / 1000}s`, { ending: Ending.SNOOZED, delayMs, throttled: resource });
}

/** Throw the returned error to cancel the job from its own handler. */
export function cancelSelf(reason = ""): ControlError {
  return new ControlError(reason || "cancelled by its handler", { ending: Ending.CANCELLED });
}

/**
 * Throw the returned error to skip the job when there is nothing to do. Nodes that depend on its success are skipped too,
 * but its batch does not count it as a failure. Its `continueWith` is discarded, and a manual retry does not run it again.
 * In a flow function or a flow step, it is a non-retryable error, like {@link noRetry}.
 */
export function skip(reason = ""): ControlError {
  return new ControlError(reason || "skipped by its handler", { ending: Ending.SKIPPED });
}

/** Returns the outermost ControlError among an error and its causes. */
export function controlOf(error: unknown): ControlError | undefined {
  const controls = causesOf(error).filter((each) => each instanceof ControlError);
  // A skip beside a failure in an AggregateError would hide that failure.
  return controls.find(({ ending }) => ending !== Ending.SKIPPED || !hasFailureBesideSkip(error));
}

function hasFailureBesideSkip(error: unknown): boolean {
  const isSkip = (each: unknown) => each instanceof ControlError && each.ending === Ending.SKIPPED;
  const causesOfSkips = new Set(causesOf(error).filter(isSkip).flatMap(causesOf));
  const isFailure = (member: unknown) => !causesOf(member).some(isSkip);
  return causesOf(error).some((each) => each instanceof AggregateError && !causesOfSkips.has(each) && each.errors.some(isFailure));
}

// A delay that was computed from a time in the past counts as zero.
function delayMillis(delay: Duration): number {
  return typeof delay === "number" && delay < 0 ? 0 : toMillis(delay, "delay");
}

shareClasses({ ControlError, DeclinedError });
