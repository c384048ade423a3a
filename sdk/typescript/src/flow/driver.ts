import { type RunningFlow, runningFlow } from "../scope.js";
import type { Answers } from "./answers.js";
import { CallPromise, type FunctionDriver } from "./call-promise.js";
import type { Call, Waiter } from "./call.js";
import { type Exit, exitOf, ExitSignal, RefusedCall, stuck, type Wakers } from "./exit.js";
import { ForeignPromises, limiterAdvice } from "./foreign.js";
import { exitAfterReturn, exitAfterThrow } from "./function-end.js";
import type { Ledger } from "./ledger.js";
import { atLine, traceHere } from "./lines.js";
import { Omissions } from "./omissions.js";
import { Races } from "./races.js";
import { Rejections } from "./rejections.js";
import type { Replies } from "./replies.js";
import type { Steps } from "./steps.js";
import type { Waits } from "./waits.js";
import { startWatching, stopWatching } from "./watch.js";
import type { Writer } from "./writer.js";

// It is taken now, because the fake timers of a test framework may replace it.
const { nextTick } = process;

/** A function that makes so many calls after it was stopped is in a loop without await, and would block the worker for ever. */
const maxIgnoredRequests = 100_000;
const endlessLoop = "the flow made over 100,000 calls without an await between them; await each call of the loop";

/** If it is called from a microtask, it resolves once all microtasks have run, and before any timer or I/O. */
function microtasksDone(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

// What the driver needs of the round.
interface RoundOfDriver extends Ledger {
  readonly writer: Writer;
  readonly answers: Answers;
  readonly replies: Replies;
  readonly waits: Waits;
  readonly steps: Steps;
}

/**
 * Runs the function of a flow, and then its undo functions. It settles one promise, lets the function run until it is at
 * rest, and only then looks at what to do next. When nothing is left, it forgets the promises. So no catch or finally sees a wait.
 */
export class Driver implements FunctionDriver, RunningFlow {
  /** Counts the functions that have been run. A promise belongs to one of them. */
  functionNumber = 0;
  /** Counts what the function has asked of the round. */
  requests = 0;
  omissions: Omissions;
  readonly rejections: Rejections;

  #races: Races;
  readonly #foreign = new ForeignPromises();
  #requestsUnderWay = 0;
  /** The function has got an answer, and is not at rest yet. Only then may it make calls. */
  #mayCall = false;
  /** The function has returned or thrown, but may have left steps behind. */
  #functionEnd?: Exit;
  #exit?: Exit;
  #ignoredRequests = 0;

  constructor(private readonly round: RoundOfDriver) {
    this.#races = new Races(round);
    this.omissions = new Omissions(round, this.#races);
    this.rejections = new Rejections(round);
  }

  /** The code that is running now belongs to the function, and follows from its start or from an answer. */
  get isFunctionRunning(): boolean {
    return this.#mayCall && runningFlow.getStore() === this;
  }

  get isUsersCodeRunning(): boolean {
    return this.isFunctionRunning && this.#requestsUnderWay === 0;
  }

  /** Finding a line costs time, which a round that only repeats its calls does not spend, unless something is wrong. */
  get #wantsLines(): boolean {
    return this.round.isPastReplay || this.#wantsAllLines;
  }

  get #wantsAllLines(): boolean {
    const { checks, lease } = this.round.host;
    return checks !== undefined || lease.attempt > 1;
  }

  noteMistake(text: string): void {
    this.round.noteMistake(text);
  }

  combine(members: unknown[], isRace: boolean, combine: () => Promise<unknown>): Promise<unknown> {
    return this.#races.combine(members, isRace, combine);
  }

  get storedArgs(): Uint8Array {
    return this.round.state.again ?? this.round.host.lease.args;
  }

  apartFromUsersCode<T>(action: () => T): T {
    this.#requestsUnderWay++;
    try {
      return action();
    } finally {
      this.#requestsUnderWay--;
    }
  }

  noteAgain(): void {
    this.omissions.callsOfAgain++;
  }

  notePromise(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (this.#races.isObserving) return;
    this.rejections.add(promise, parent);
    this.#races.notePromise(promise, parent);
    const mayBeForeign = this.round.answers.waiters.size === 0 && this.#requestsUnderWay === 0;
    if (mayBeForeign && this.#wantsLines) this.#foreign.notePromise(this.#wantsAllLines);
  }

  /** Runs a function until it ends or has to wait. No step is running afterwards, unless it was abandoned. */
  async run(fn: () => unknown): Promise<Exit> {
    this.#reset();
    await undefined; // See microtasksDone.
    await this.#runUntilAtRest(() => runningFlow.run(this, () => this.#call(fn)));
    while (!this.#exit) {
      try {
        await this.#advance();
      } catch (thrown) {
        this.#end(exitOf(thrown));
      }
    }
    if (this.#exit.type === "returned" && !this.round.isUndoing) this.rejections.logIgnoredFailures();
    if (this.#functionEnd || this.#exit.type === "stopped") this.omissions.noteLostMessage();
    return this.round.steps.drain(this.#exit);
  }

  #reset(): void {
    this.functionNumber++;
    this.round.refusedCall = undefined;
    this.#functionEnd = undefined;
    this.#exit = undefined;
    this.#ignoredRequests = 0;
    this.#races = new Races(this.round);
    this.omissions = new Omissions(this.round, this.#races);
    this.round.answers.clear();
    this.round.waits.clear();
  }

  #call(fn: () => unknown): void {
    const number = this.functionNumber;
    const onEnd = (exit: Exit) => {
      if (number !== this.functionNumber) return;
      if (this.#mayCall) this.#functionEnd = exit;
      else this.endAsStuck(new Error(`the flow waited for ${this.#foreign.describe()}`));
    };
    new Promise((resolve) => resolve(fn())).then(
      (value) => onEnd(exitAfterReturn(value)),
      (thrown) => onEnd(exitAfterThrow(thrown)),
    );
  }

  /** If the function was forgotten to wait for a call, it is too late to make the flow stuck, and only the log can tell. */
  endAsStuck(error: Error): void {
    if (this.#exit?.type === "parked") this.round.host.context.log.error(error.message);
    this.#end({ type: "stuck", error });
  }

  async #runUntilAtRest(start?: () => void): Promise<void> {
    this.#mayCall = true;
    this.#foreign.clear();
    startWatching(this.round.host.checks);
    start?.();
    await microtasksDone();
    this.#mayCall = false;
    stopWatching();
    this.rejections.addHandlers();
    const omission = this.#findOmission();
    if (omission) this.#exit = stuck(omission).exit;
  }

  #findOmission(): string | undefined {
    const end = this.#functionEnd;
    // Such a loop has also exceeded the bound on calls, which must not fail the flow here.
    if (this.#ignoredRequests > maxIgnoredRequests) return endlessLoop;
    if (this.#exit || end?.type === "stuck") return undefined;
    const unawaitedWait = this.omissions.findUnawaitedWait();
    if (unawaitedWait) return unawaitedWait;
    if (!end) return this.omissions.findWhileWaiting();
    return end.type === "returned" ? this.omissions.findAfterReturn(end.value) : undefined;
  }

  #end(exit: Exit): void {
    this.#exit ??= exit;
  }

  /** Does the next thing for a function that is at rest. The first case that applies wins. */
  #advance(): Promise<void> | void {
    const { answers, steps, waits, writer, preview } = this.round;
    const end = this.#functionEnd;
    // A function that returns still owes the steps that it has asked for, as it owes its children.
    if (end && (end.type !== "returned" || !steps.isBusy)) return this.#end(end);
    if (waits.needsMail) return waits.readMail();
    if (writer.hasBacklog) return writer.sendBacklog();

    const recorded = end ? undefined : answers.takeRecorded();
    if (recorded) return this.#handOut(recorded);
    if (steps.hasQueued) return steps.startQueued();
    if (steps.hasFinished) return steps.storeFinished();
    const fresh = end ? undefined : answers.takeFresh(waits);
    if (fresh) return this.#handOut(fresh);
    if (steps.isBusy) return steps.untilOneFinishes();

    const exit = this.#exitAtRest();
    return preview && exit.type === "parked" ? preview.guessAwaited() : this.#end(exit);
  }

  #handOut(waiter: Waiter): Promise<void> {
    this.round.answers.waiters.delete(waiter);
    this.round.replies.noteAnswer(waiter);
    this.round.noteAnswerRead(waiter.call);
    this.#foreign.noteAnswer(waiter.call);
    waiter.settle();
    return this.#runUntilAtRest();
  }

  /** Returns the exit of a function for which the round has no more answers. */
  #exitAtRest(): Exit {
    const { answers, waits, isHalted, isUndoing } = this.round;
    if (answers.waiters.size === 0 && !this.round.refusedCall) {
      const hint = "; it cannot await a promise from the flow function either, so save the future from start() and call its get()";
      const foreignPromise = this.#foreign.describe();
      throw stuck(isUndoing ? `an undo function waits for ${foreignPromise}${hint}` : `the flow waits for ${foreignPromise}`);
    }
    const children = [...answers.waiters].map(({ call }) => call).filter((call) => call.isRunning);
    if (isHalted && children.length === 0) return { type: "stopped", newCall: this.round.refusedCall?.newCall };
    this.round.checkNoCallIsPassedOver();
    // An awaited answer lies ahead until it is read. With branches, that would make the calls of the other branches late.
    if (children[0] && !answers.hasBranches && !this.round.preview) this.#markAwaited(children[0]);
    const wakers: Wakers = { calls: new Set(children), signals: new Set(), untilUs: 0 };
    if (!isHalted) waits.addWakers(wakers);
    return { type: "parked", wakers };
  }

  #markAwaited(call: Call): void {
    if (call.data.awaited) return;
    call.edit({ awaited: true });
    if (!this.round.isUndoing && this.round.position.isBehind) call.editNotes({ awaitedLate: true });
  }

  /** Does something that the function has asked for. It returns undefined if the function, or this branch, must not go on. */
  request<T>(action: () => T): T | undefined {
    if (this.#ignoredRequests > maxIgnoredRequests) throw new Error(endlessLoop);
    if (!this.isFunctionRunning) this.refuseOutsideFunction("made a call");
    if (this.#exit) {
      this.#ignoredRequests++;
      return undefined;
    }
    this.requests++;
    this.#requestsUnderWay++;
    this.#races.noteRequest();
    try {
      return action();
    } catch (thrown) {
      if (thrown instanceof RefusedCall) {
        this.#ignoredRequests++;
        this.round.refusedCall ??= thrown;
        this.round.hasSkippedCall = true;
      } else {
        this.#end(exitOf(thrown));
      }
      return undefined;
    } finally {
      this.#requestsUnderWay--;
    }
  }

  /** Makes the flow stuck, because other code has done what only its function may. `action` names that, as in "made a call". */
  refuseOutsideFunction(action: string, awaited?: Call): void {
    const cure = `move it to the flow function, before or after the step; ${limiterAdvice}`;
    const inStep = `${action} inside a step or a callback${atLine(traceHere())}, which replays skip; ${cure}`;
    this.refuse(new Error(`the flow ${runningFlow.getStore() === this ? `waited for ${this.#foreign.describe()}` : inStep}`), awaited);
  }

  /** Makes the flow stuck, and gives up its running steps apart from the awaited one. */
  refuse(error: Error, awaited?: Call): void {
    this.endAsStuck(error);
    // A step that waits for a call might never return. The step that it waits for can finish, and then need not run again.
    this.round.steps.abandon(error, awaited);
  }

  /** Returns the promise of a call, and its waiter. `read` returns the answer, or throws the error for the function. */
  promise<T>(call: Call, read: () => T): { promise: Promise<T>; waiter: Waiter } {
    if (!call.hasEnded || this.#wantsLines) call.trace ??= traceHere();
    const waiter = {
      call,
      settle() {},
      get isAbandoned(): boolean {
        return promise.isAbandoned;
      },
    };
    const promise: CallPromise<T> = new CallPromise<T>(this, call, (resolve, reject) => {
      waiter.settle = () => {
        promise.isSettled = true;
        this.omissions.noteAnswer(promise);
        this.#races.noteAnswer(promise);
        try {
          resolve(read());
        } catch (thrown) {
          call.isUnreadable = thrown instanceof ExitSignal;
          if (call.isUnreadable) throw thrown;
          promise.markHandled();
          reject(thrown);
        }
      };
    });
    this.round.answers.add(waiter);
    this.omissions.add(promise);
    return { promise, waiter };
  }
}
