import { CallType } from "../gen/heddle/v1/flow_pb.js";
import type { Waiter } from "./answers.js";
import type { Call } from "./call.js";
import { type Exit, exitAfterReturn, exitAfterThrow, exitOf, ExitSignal, RefusedCall, stuck, type Wakers } from "./exit.js";
import { runInFlow } from "./rejections.js";
import type { Round } from "./round.js";
import { quote } from "./text.js";

// It is taken now, because the fake timers of a test framework may replace it.
const { nextTick } = process;

const foreignPromise = "a promise that is not one of its calls; put that work into f.step, and use f.sleep for timers";

const typesOfWork = new Set([CallType.STEP, CallType.CHILD, CallType.MAP]);

/** Returns a promise that is never settled. It is a new one each time, because a shared one would keep its awaiters in memory. */
export function never<T>(): Promise<T> {
  return new Promise(ignore);
}

function ignore(): void {}

/** If it is called from a microtask, it resolves once all microtasks have run, and before any timer or I/O. */
function microtasksDone(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

/**
 * Runs the function of a flow, and then its undo functions. It settles one promise, lets the function run until it is at
 * rest, and only then looks at what to do next. When nothing is left, it forgets the promises. So no catch or finally sees a wait.
 */
export class Driver {
  /** The first call at which a branch of the halted function was stopped. */
  refusedCall?: RefusedCall;
  /** Counts the functions that have been run. A promise belongs to one of them. */
  functionNumber = 0;
  /** Counts what the function has asked of the round. */
  requests = 0;

  /** The function has got an answer, and is not at rest yet. Only then may it make calls. */
  #mayCall = false;
  /** The function has returned or thrown, but may have left steps behind. */
  #functionEnd?: Exit;
  #exit?: Exit;
  /** The first step or child whose promise the function has got since its last answer. It cannot have awaited that yet. */
  #newWork?: Call;

  constructor(private readonly round: Round) {}

  /** Runs a function until it ends or has to wait. No step is running afterwards, unless it was abandoned. */
  async run(fn: () => unknown): Promise<Exit> {
    this.#reset();
    await undefined; // See microtasksDone.
    this.#mayCall = true;
    this.#call(fn);
    await this.#untilAtRest();
    while (!this.#exit) {
      try {
        await this.#advance();
      } catch (thrown) {
        this.#end(exitOf(thrown));
      }
    }
    return this.round.steps.drain(this.#exit);
  }

  #reset(): void {
    this.functionNumber++;
    this.refusedCall = undefined;
    this.#functionEnd = undefined;
    this.#exit = undefined;
    this.#newWork = undefined;
    this.round.answers.clear();
    this.round.waits.clear();
  }

  #call(fn: () => unknown): void {
    const number = this.functionNumber;
    const onEnd = (exit: Exit) => {
      if (number !== this.functionNumber) return;
      if (this.#mayCall) this.#functionEnd = this.#checkAwaited(exit);
      else this.#endAsStuck(new Error(`the flow has waited for ${foreignPromise}`));
    };
    runInFlow(this.round, async () => fn()).then(
      (value) => onEnd(exitAfterReturn(value)),
      (thrown) => onEnd(exitAfterThrow(thrown)),
    );
  }

  /** A flow may leave work behind. An undo function may not, because a refund that fails would then count as done. */
  #checkAwaited(exit: Exit): Exit {
    if (exit.type !== "returned" || !this.#newWork) return exit;
    const { isUndoing, isPastReplay, host } = this.round;
    const { name } = this.#newWork;
    if (isUndoing) return stuck(`an undo function has not awaited its call ${quote(name)}; await it, or return its promise`).exit;
    if (isPastReplay) host.context.log.warn("the flow has returned without awaiting a call, so no code after it will run", { call: name });
    return exit;
  }

  /** If the function was forgotten to wait for a call, it is too late to make the flow stuck, and only the log can tell. */
  #endAsStuck(error: Error): void {
    if (this.#exit?.type === "parked") this.round.host.context.log.error(error.message);
    this.#end({ type: "stuck", error });
  }

  async #untilAtRest(): Promise<void> {
    await microtasksDone();
    this.#mayCall = false;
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
    const fresh = end ? undefined : answers.takeFresh();
    if (fresh) return this.#handOut(fresh);
    if (steps.isBusy) return steps.untilOneFinishes();

    const exit = this.#exitAtRest();
    return preview && exit.type === "parked" ? preview.guessAwaited(this.round) : this.#end(exit);
  }

  #handOut(waiter: Waiter): Promise<void> {
    this.round.answers.waiters.delete(waiter);
    this.round.replies.noteAnswer(waiter);
    this.round.noteAnswerRead(waiter.call);
    waiter.settle();
    this.#newWork = undefined;
    this.#mayCall = true;
    return this.#untilAtRest();
  }

  /** Returns the exit of a function for which the round has no more answers. */
  #exitAtRest(): Exit {
    const { answers, waits, isHalted, isUndoing } = this.round;
    if (answers.waiters.size === 0 && !this.refusedCall) {
      const hint = "; the promises of the flow's function are over, so use start there and get here, or the option undo";
      throw stuck(isUndoing ? `an undo function waits for ${foreignPromise}${hint}` : `the flow waits for ${foreignPromise}`);
    }
    const children = [...answers.waiters].map(({ call }) => call).filter((call) => call.isRunning);
    if (isHalted && children.length === 0) return { type: "stopped", newCall: this.refusedCall?.newCall };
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
    if (!this.#mayCall) return void this.#refuseStrayCall();
    if (this.#exit) return undefined;
    this.requests++;
    try {
      return action();
    } catch (thrown) {
      if (thrown instanceof RefusedCall) {
        this.refusedCall ??= thrown;
        this.round.hasSkippedCall = true;
      } else {
        this.#end(exitOf(thrown));
      }
      return undefined;
    }
  }

  #refuseStrayCall(): void {
    const inStep = "inside a step, which later rounds skip; make the call before or after the step";
    const error = new Error(`the flow has made a call ${inStep}. Or it has waited for ${foreignPromise}`);
    this.#endAsStuck(error);
    this.round.steps.abandon(error); // A step that waits for its call would never return.
  }

  /** Returns the promise of a call, and its waiter. `read` returns the answer, or throws the error for the function. */
  promise<T>(call: Call, read: () => T): { promise: Promise<T>; waiter: Waiter } {
    const waiter = { call, settle: ignore };
    const promise = new Promise<T>((resolve, reject) => {
      waiter.settle = () => {
        try {
          resolve(read());
        } catch (thrown) {
          if (thrown instanceof ExitSignal) throw thrown;
          promise.catch(ignore); // The function may look at it later, or never.
          reject(thrown);
        }
      };
    });
    this.round.answers.add(waiter);
    if (typesOfWork.has(call.data.type)) this.#newWork ??= call;
    return { promise, waiter };
  }
}
