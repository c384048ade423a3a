// The errors that the package throws, and the codes by which callers in any language recognize an error.
import { shareClasses } from "./values/copies.js";
import type { Outcome } from "./values/outcome.js";

const reservedPrefix = "heddle.";
const maxCodes = 16;

/** The code of work that a time limit has ended. */
export const timeoutCode = "heddle.timeout";

/** The code of an attempt whose worker has left the work to newer code. */
export const declinedCode = "heddle.declined";

/** What an error carries beside its text. */
export interface HeddleErrorOptions {
  cause?: unknown;
  codes?: readonly string[];
}

/** The base of all errors of this package. */
export class HeddleError extends Error {
  /** The codes of the original error. Test for one with {@link ErrorType.is}. */
  readonly codes: readonly string[];

  constructor(message?: string, options?: HeddleErrorOptions) {
    super(message, options);
    this.codes = options?.codes ?? [];
    Object.defineProperty(this, "name", { value: new.target.name, writable: true, configurable: true });
  }
}

/** The input is wrong, so the same call will always fail. */
export class InvalidError extends HeddleError {}

/** There is no such run, node, schedule or limit. */
export class NotFoundError extends HeddleError {}

/** The id or the unique key belongs to another run. */
export class AlreadyExistsError extends HeddleError {}

/** The current state does not allow the call. */
export class RefusedError extends HeddleError {}

/** No engine has answered for as long as the client tries. The call may have taken effect anyway. */
export class UnavailableError extends HeddleError {}

/** The engine was too busy for as long as the client tries. */
export class OverloadedError extends HeddleError {}

/** The token is missing, or does not allow the call. */
export class DeniedError extends HeddleError {}

/** There is no result or reply: the work has not ended or not succeeded, or its result could not be kept. */
export class NoResultError extends HeddleError {}

/** A payload cannot be encoded or decoded: a codec or a key is missing, or a codec has failed. */
export class CodecError extends HeddleError {}

/** Somebody has cancelled the job. */
export class CancelledError extends HeddleError {}

/** The engine has taken the job away from this worker. */
export class LeaseLostError extends HeddleError {}

/** The worker is stopping. */
export class ShutdownError extends HeddleError {}

/** Somebody has said no to an approval, or a flow has replied with an error. */
export class RejectedError extends HeddleError {}

/** Nobody has decided about an approval in time. */
export class UndecidedError extends HeddleError {}

/** A time limit is over. */
export class TimeoutError extends HeddleError {
  constructor(message?: string, options?: HeddleErrorOptions) {
    super(message, { ...options, codes: [...(options?.codes ?? []), timeoutCode] });
  }

  /** Reports whether a time limit is behind an error, even if that comes from another process. */
  static is(error: unknown): boolean {
    for (const each of causesOf(error)) {
      if (each instanceof OutcomeError && each.codes.includes(timeoutCode)) each.noteFoundTimeout();
    }
    return codesOf(error).includes(timeoutCode);
  }
}

/** Work has ended without succeeding. */
export class OutcomeError extends HeddleError {
  readonly runId: string;
  readonly outcome: Outcome;
  /** The last error of the handler, or empty. */
  readonly reason: string;
  /** The work may have been done anyway, because an attempt was lost or interrupted. Only the calls of a flow set it. */
  readonly mayHaveRun: boolean;

  constructor(end: { runId: string; outcome: Outcome; reason: string; codes?: readonly string[]; mayHaveRun?: boolean }) {
    super(`job ${end.runId} ${end.outcome}${end.reason && `: ${end.reason}`}`, { codes: end.codes });
    this.runId = end.runId;
    this.outcome = end.outcome;
    this.reason = end.reason;
    this.mayHaveRun = end.mayHaveRun ?? false;
  }

  /** @internal The error of a flow's call stores that the function has asked for a timeout, and found one. */
  noteFoundTimeout(): void {}
}

/** The base of the classes that {@link errorType} returns. */
export class CodedError extends HeddleError {}

shareClasses({
  AlreadyExistsError, CancelledError, CodecError, CodedError, DeniedError, HeddleError, InvalidError, LeaseLostError, NoResultError,
  NotFoundError, OutcomeError, OverloadedError, RefusedError, RejectedError, ShutdownError, TimeoutError, UnavailableError, UndecidedError,
});

/** A class of errors that callers recognize in any process and language. */
export interface ErrorType {
  /** Without a message, the code is the message. */
  new (message?: string, options?: { cause?: unknown }): CodedError;
  readonly code: string;
  /** Reports whether an error, or one of its causes, has the code. `instanceof` does the same, but ignores causes. */
  is(error: unknown): boolean;
}

/**
 * Returns a class of errors whose code is stored beside their text, as Go's `heddle.NewError` does.
 * The code has 1 to 200 bytes, and does not begin with "heddle.". Codecs do not encode it.
 *
 *     const Declined = errorType("declined");
 *     throw new Declined("the card has expired"); // the caller asks Declined.is(error)
 */
export function errorType(code: string): ErrorType {
  if (typeof code !== "string" || !/^[^\p{Cc}\p{Cs}]+$/u.test(code) || Buffer.byteLength(code) > 200) {
    throw new InvalidError(`error code ${JSON.stringify(code)}: must be 1 to 200 bytes of text without control characters`);
  }
  if (code.startsWith(reservedPrefix)) {
    throw new InvalidError(`error code "${code}": codes that begin with "${reservedPrefix}" are reserved; choose another one`);
  }
  return class extends CodedError {
    static readonly code = code;

    static is(error: unknown): boolean {
      return codesOf(error).includes(code);
    }

    // The error of a step or child comes back as a text with codes. It lacks the fields of a subclass, so it is no instance of one.
    static override [Symbol.hasInstance](error: unknown): boolean {
      const isSubclass = Object.getPrototypeOf(this) !== CodedError;
      if (isSubclass) return super[Symbol.hasInstance](error);
      return error instanceof HeddleError && error.codes.includes(code);
    }

    constructor(message = code, options?: { cause?: unknown }) {
      super(message, { ...options, codes: [code] });
      this.name ||= "CodedError";
    }
  };
}

/** Returns an error, its causes and the members of any AggregateError among them, the outermost first. */
export function causesOf(error: unknown): unknown[] {
  const found = new Set([error]);
  for (const each of found) {
    if (each instanceof Error && each.cause !== undefined) found.add(each.cause);
    if (each instanceof AggregateError) for (const member of each.errors) found.add(member);
  }
  return [...found];
}

/** Returns the codes of an error and its causes, as many as a report may carry. */
export function codesOf(error: unknown): string[] {
  const codes = new Set(causesOf(error).flatMap((each) => (each instanceof HeddleError ? each.codes : [])));
  codes.delete(declinedCode); // Work that fails because of a declined job is not declined itself.
  const timedOut = codes.delete(timeoutCode);
  const kept = [...codes].slice(0, maxCodes);
  return timedOut ? [...kept, timeoutCode] : kept;
}

/** Returns the text of whatever was thrown. It never throws. */
export function messageOf(error: unknown): string {
  try {
    if (typeof error !== "object" || error === null) return String(error);
    if ("message" in error && error.message) return String(error.message);
    if (error instanceof AggregateError) return error.errors.map(messageOf).join("; ");
    return error instanceof Error ? error.name : JSON.stringify(error);
  } catch {
    return "an error without a text";
  }
}

/** Calls `check`, and puts a location before the text of the InvalidError that it may throw. */
export function withLocation<T>(location: string, check: () => T): T {
  try {
    return check();
  } catch (error) {
    throw error instanceof InvalidError ? new InvalidError(`${location}: ${error.message}`) : error;
  }
}
