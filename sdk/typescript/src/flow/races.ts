// A promise cannot tell that it has lost a race. So while the function of a flow runs, Promise.race, any and all are replaced by
// functions that also tell its round about their members. They return what the originals return, and all other code passes through.
import { CallType } from "../gen/heddle/v1/flow_pb.js";
import { runningFlow } from "../scope.js";
import { CallPromise } from "./call-promise.js";
import type { Call } from "./call.js";
import type { Ledger } from "./ledger.js";
import { atLine } from "./lines.js";
import { quote } from "./text.js";

type Combinator = (members: Iterable<unknown>) => Promise<unknown>;

/** Promise.all has losers too, once a member has failed. */
const combinators = ["race", "any", "all"] as const;

/** Replaces the combinators, and returns a function that puts the originals back, unless somebody has replaced them meanwhile. */
export function watchCombinators(): () => void {
  const restorers = combinators.map((name) => {
    const original = Promise[name] as Combinator;
    function watched(this: unknown, members: Iterable<unknown>): Promise<unknown> {
      const driver = runningFlow.getStore();
      if (!driver?.isFunctionRunning || !(Symbol.iterator in Object(members))) return original.call(this, members);
      const list = [...members];
      return driver.combine(list, name !== "all", () => original.call(this, list));
    }
    Reflect.set(Promise, name, watched);
    return () => Reflect.get(Promise, name) === watched && Reflect.set(Promise, name, original);
  });
  return () => restorers.forEach((restore) => restore());
}

/** The then of a subclass may begin work, so only promises of the language itself are watched. */
function isPlainPromise(value: unknown): value is Promise<unknown> {
  return value instanceof Promise && Object.getPrototypeOf(value) === Promise.prototype;
}

/** Knows which promises of one run of a function have lost a race, and which messages have gone to those. */
export class Races {
  /** The promises that are being made are not the function's. */
  isObserving = false;

  #isCombining = false;
  /** For each promise that then or await has made, the one that it follows. */
  readonly #parents = new Map<Promise<unknown>, Promise<unknown>>();
  /** The losers that are not calls, and have not ended. */
  readonly #openLosers = new Set<Promise<unknown>>();
  readonly #winners = new Set<Promise<unknown>>();
  /** The losers that have ended with a value because of a message, and the receive of each. */
  readonly #lateMessages = new Map<Promise<unknown>, Call>();
  /** The receive whose message the function has just got, until it makes a call or replies. */
  #unusedMessage?: Call;

  constructor(private readonly round: Ledger) {}

  notePromise(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (parent && !this.#isCombining) this.#parents.set(promise, parent);
  }

  /** Notes that the function gets the answer of a call. */
  noteAnswer(promise: CallPromise<unknown>): void {
    this.#unusedMessage = promise.call.data.message === 0n ? undefined : promise.call;
    if (this.#unusedMessage && promise.isAbandoned) this.#lateMessages.set(promise, promise.call);
  }

  noteRequest(): void {
    this.#unusedMessage = undefined;
  }

  /** Returns what `combine` makes of the members. Those that are still open when that ends are its losers. */
  combine(members: unknown[], isRace: boolean, combine: () => Promise<unknown>): Promise<unknown> {
    const calls = [...new Set(members)].filter((member) => member instanceof CallPromise);
    const before = calls.map((call) => call.listeners);
    const result = this.#whileCombining(combine);
    const added = calls.map((call, i) => call.listeners - (before[i] ?? 0));
    const open = new Set(members.filter(isPlainPromise));
    let isOver = false;
    for (const member of open) {
      this.#observe(member, (value) => {
        open.delete(member);
        this.#openLosers.delete(member);
        if (!isOver) this.#winners.add(member);
        // A loser without a value can only have been written for what it does, such as setting a variable.
        else if (this.#unusedMessage && value !== undefined) this.#lateMessages.set(member, this.#unusedMessage);
      });
    }
    this.#observe(result, () => {
      isOver = true;
      for (const member of open) this.#openLosers.add(member);
      for (const [i, call] of calls.entries()) {
        if (!call.isSettled) call.listeners -= added[i] ?? 0;
      }
    });
    if (isRace) this.#checkRivals(members);
    return result;
  }

  #whileCombining(combine: () => Promise<unknown>): Promise<unknown> {
    this.#isCombining = true;
    try {
      return combine();
    } finally {
      this.#isCombining = false;
    }
  }

  #observe(promise: Promise<unknown>, onEnd: (value: unknown) => void): void {
    this.isObserving = true;
    if (isPlainPromise(promise)) promise.then(onEnd, () => onEnd(undefined));
    this.isObserving = false;
  }

  /** Returns the promise of the call that a member is, or follows through then. */
  #callBehind(member: unknown): CallPromise<unknown> | undefined {
    let promise = member as Promise<unknown> | undefined;
    while (promise && !(promise instanceof CallPromise)) promise = this.#parents.get(promise);
    return promise;
  }

  #checkRivals(members: unknown[]): void {
    const calls = members.map((member) => this.#callBehind(member)?.call);
    const step = calls.find((call) => call?.data.type === CallType.STEP && !call.hasEnded);
    if (!step || !calls.some((call) => call?.data.type === CallType.SLEEP)) return;
    this.round.noteMistake(
      `the flow races its step ${quote(step.name)}${atLine(step.trace)} against a sleep, which cannot end while the step runs; ` +
        "set the step's timeout option, or make it a child",
    );
  }

  /** Returns a receive whose message has only reached the loser of a race. */
  findLostMessage(): Call | undefined {
    if (this.#lateMessages.size === 0) return undefined;
    const heard = new Set([...this.#parents.values(), ...this.#winners]);
    const isLost = (loser: Promise<unknown>) => (loser instanceof CallPromise ? loser.isAbandoned : !heard.has(loser));
    return [...this.#lateMessages].find(([loser]) => isLost(loser))?.[1];
  }

  /** Returns the calls for which losers wait. `hasOthers` says that some are async functions, whose calls are not known. */
  callsOfLosers(): { known: Set<unknown>; hasOthers: boolean } {
    const calls = [...this.#openLosers].map((loser) => this.#callBehind(loser));
    return { known: new Set(calls), hasOthers: calls.some((call) => !call || call.isSettled) };
  }
}
