// The ways in which the function of a flow, an undo function or a whole round can end.
import { ControlError, DeclinedError, noRetry } from "../control.js";
import { DismissibleError, CodedError, messageOf, OutcomeError, RejectedError, TimeoutError, UndecidedError, type StuckCode } from "../errors.js";
import { Ending } from "../gen/heddle/v1/worker_pb.js";
import { shareClasses } from "../values/copies.js";
import type { Call } from "./call.js";

/** What wakes a parked flow. A time of 0 is none. */
export interface Wakers {
  calls: Set<Call>;
  signals: Set<string>;
  untilUs: number;
}

/** Why a function has ended, or is forgotten. */
export type Exit =
  | { type: "returned"; value: unknown }
  // It has thrown one of the errors that end a flow.
  | { type: "failed"; error: Error }
  // It is halted, and has got as far as its stored answers go.
  | { type: "stopped"; newCall?: string }
  | { type: "parked"; wakers: Wakers }
  // The round stores nothing more, and the next one starts at once.
  | { type: "rerun" }
  // A step has failed, and is tried again in a later round.
  | { type: "backoff"; error: ControlError; tries: number }
  // A request has failed, or the attempt was told to stop. The round stores nothing more.
  | { type: "interrupted"; error: Error }
  // The flow needs newer code. The round undoes nothing even after a cancel, and stores nothing more unless it is at an unread message.
  | { type: "declined"; error: Error; isAtUnreadMessage?: boolean }
  // The code is at fault. The round stores nothing more.
  | { type: "stuck"; error: Error };

/** The round throws this to end the function. It never reaches the user's code, which could catch it. */
export class ExitSignal {
  constructor(readonly exit: Exit) {}
}

/** The round throws this at a call that a halted function may not make. It stops only the branch that has made the call. */
export class RefusedCall {
  constructor(readonly newCall?: string) {}
}

/** Returns what makes the flow stuck. The text must not quote arguments or results. */
export function stuck(text: string, code?: StuckCode): ExitSignal {
  return new ExitSignal({ type: "stuck", error: code ? new DismissibleError(text, code) : new Error(text) });
}

/** Returns what fails a flow that has exceeded a bound. */
export function tooLarge(text: string): ExitSignal {
  return new ExitSignal({ type: "failed", error: noRetry(text) });
}

/** Returns what ends the round after a request has failed. */
export function interrupted(action: string, cause: unknown): ExitSignal {
  return new ExitSignal({ type: "interrupted", error: new Error(`${action}: ${messageOf(cause)}`) });
}

/** Returns the exit for whatever the round's own code has thrown, such as the error of a wrong option. */
export function exitOf(thrown: unknown): Exit {
  if (thrown instanceof DeclinedError) return { type: "declined", error: thrown };
  return (thrown instanceof ExitSignal ? thrown : stuck(messageOf(thrown))).exit;
}

const errorsThatEndFlows = [OutcomeError, ControlError, CodedError, RejectedError, UndecidedError, TimeoutError];

/** Reports whether an error is a failure of the work, and not a mistake in the code. Promise.any wraps several of them. */
export function endsFlow(thrown: unknown): thrown is Error {
  if (thrown instanceof AggregateError) return thrown.errors.length > 0 && thrown.errors.every(endsFlow);
  return errorsThatEndFlows.some((type) => thrown instanceof type) && !asksForAnotherTry(thrown);
}

/** Reports whether an error comes from snooze, throttled or retryAfter. */
export function asksForAnotherTry(thrown: unknown): boolean {
  return thrown instanceof ControlError && (thrown.ending === Ending.SNOOZED || thrown.ending === Ending.FAILED);
}

/** The error of a flow whose function has thrown by mistake. It has no cause, which could choose how the attempt ends. */
export class BugError extends Error {
  constructor(thrown: unknown) {
    const isError = thrown instanceof Error;
    const what = isError ? `${thrown.name}: ${messageOf(thrown)}` : `a value of the type ${typeof thrown}`;
    const frames = isError ? (String(thrown.stack).match(/\n +at .*/g) ?? []) : [];
    super(`the flow function threw ${what}; fix the code, or throw f.fail(...) to fail the flow\n${frames.join("")}`.trimEnd());
  }
}

shareClasses({ ExitSignal, RefusedCall });
