import { CallType } from "../gen/heddle/v1/flow_pb.js";
import { Again } from "./again.js";
import type { Answers } from "./answers.js";
import type { CallPromise } from "./call-promise.js";
import type { Call } from "./call.js";
import type { Ledger } from "./ledger.js";
import { atLine } from "./lines.js";
import type { Races } from "./races.js";
import { quote } from "./text.js";

const waitsThatPromiseMore = new Set([CallType.SLEEP, CallType.APPROVAL]);

function nameAndLine(call: Call): string {
  return quote(call.name) + atLine(call.trace);
}

// What the search for omissions needs of the round.
interface RoundOfOmissions extends Ledger {
  readonly answers: Answers;
}

/** Notices a missing await or return in one run of the flow's function, or of an undo function. */
export class Omissions {
  /** How often the function has called the `again` of a kind. */
  callsOfAgain = 0;

  /** The promises that the function has got since it was last at rest. */
  readonly #recent: CallPromise<unknown>[] = [];
  /** The promises of steps and children that the function has kept for later. */
  readonly #keptWork: CallPromise<unknown>[] = [];

  /** The promises that have no answer yet. */
  readonly #open = new Set<CallPromise<unknown>>();

  constructor(
    private readonly round: RoundOfOmissions,
    private readonly races: Races,
  ) {}

  add(promise: CallPromise<unknown>): void {
    this.#recent.push(promise);
    this.#open.add(promise);
  }

  noteAnswer(promise: CallPromise<unknown>): void {
    this.#open.delete(promise);
  }

  /**
   * Says what is wrong if a new wait is not awaited. The function might still await it later, but if it did not, the
   * lines that should have come after a sleep or an approval would have run by then.
   */
  findUnawaitedWait(): string | undefined {
    const call = this.#recent.find((promise) => !promise.isAwaited && !promise.call.isWork)?.call;
    if (!call) return undefined;
    const alternative = call.data.type === CallType.APPROVAL ? "use f.startAsking" : "pass it to Promise.all or Promise.race";
    return `the flow did not await its call ${nameAndLine(call)}, and would continue without waiting; await it at once, or ${alternative}`;
  }

  /** Says what is wrong with a function that is waiting. After one `again`, a finally block or another branch may still have to wait. */
  findWhileWaiting(): string | undefined {
    const recent = this.#recent.splice(0);
    for (const promise of recent) {
      if (!promise.isAwaited) this.#keptWork.push(promise);
    }
    const loopsOn = this.callsOfAgain > 1 && !this.round.answers.hasBranches && recent.some(({ call }) => call.isWait);
    return loopsOn ? this.#describeLostAgain() : undefined;
  }

  /** Says what is wrong with a function that has returned this value. */
  findAfterReturn(value: unknown): string | undefined {
    const { isUndoing } = this.round;
    if (this.callsOfAgain > 0 && (isUndoing || !(value instanceof Again))) return this.#describeLostAgain();
    const kept = this.#keptWork.find(({ isAwaited }) => !isAwaited);
    // A flow may leave work behind. An undo function may not, because a refund that fails would then count as done.
    const left = isUndoing ? (kept ?? this.#recent.find(({ call }) => call.isWork)) : undefined;
    if (left) return `an undo function did not await its call ${nameAndLine(left.call)}; await it, or return its promise`;
    const forgotten = kept ?? this.#recent.find(({ isAwaited }) => !isAwaited);
    if (forgotten) this.#noteForgotten(forgotten.call);
    else this.#noteUnfinishedBranch();
    return undefined;
  }

  #noteForgotten(call: Call): void {
    const cure = "await it, or use start for a child whose outcome does not matter";
    this.round.noteMistake(`the flow returned without awaiting its call ${nameAndLine(call)}, and ignores its outcome; ${cure}`);
  }

  /** A branch may well be waiting for a message or a time when the flow ends, but not for work, nor for a time that it has just set. */
  #noteUnfinishedBranch(): void {
    const losers = this.races.callsOfLosers();
    const isNewWait = (promise: CallPromise<unknown>) => waitsThatPromiseMore.has(promise.call.data.type) && this.#recent.includes(promise);
    const open = [...this.#open].filter((promise) => !promise.isAbandoned && !losers.known.has(promise));
    const call = open.find((promise) => promise.call.isWork || isNewWait(promise))?.call;
    if (!call) return;
    const text = `the flow returned without awaiting a branch, which never gets past its call ${nameAndLine(call)}`;
    const cure = "await each async function before the flow returns, and use a for loop or Promise.all instead of forEach";
    if (!losers.hasOthers) this.round.noteMistake(`${text}; ${cure}`);
    else if (this.round.isPastReplay) this.round.host.context.log.warn(`${text}; it may have lost a race, or another branch failed`);
  }

  /** Called when the function has ended in any way. Until then, it could still have awaited the loser. */
  noteLostMessage(): void {
    const call = this.races.findLostMessage();
    if (!call) return;
    const cure = "pass the receive itself to Promise.race, or use f.first or the within option";
    const text = `the receive ${nameAndLine(call)} consumed a message after losing a race, and the flow ignored the message`;
    this.round.noteMistake(`${text}; ${cure}`);
  }

  #describeLostAgain(): string {
    if (this.round.isUndoing) return "an undo function called again(); return that from the flow function";
    return "the flow called again() without returning the result, so it would not continue as new; add return before the call";
  }
}
