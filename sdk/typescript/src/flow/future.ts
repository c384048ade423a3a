import { InvalidError } from "../errors.js";
import { Outcome } from "../gen/heddle/v1/common_pb.js";
import { never } from "./call-promise.js";
import type { Call } from "./call.js";
import { RefusedCall } from "./exit.js";
import type { Round } from "./round.js";

/** A child that a flow has started, or a question that it has asked. Keep it in a local variable of the function. */
export class Future<R = unknown> {
  /** @internal It is undefined if the round was over before the call was made. */
  readonly call: Call | undefined;
  readonly #read: (call: Call) => R;
  #pending?: { promise: Promise<R>; functionNumber: number };

  /** @internal */
  constructor(call: Call | undefined, read: (call: Call) => R) {
    this.call = call;
    this.#read = read;
  }

  /** Waits for the end, and returns the result. It throws an OutcomeError if the child has not succeeded. */
  get(): Promise<R> {
    if (this.call?.round.isUndoing) this.call.isAccountedFor = true;
    return this.peek();
  }

  /** @internal Is `get` for the option undo, which leaves interrupted work alone, and so does not account for it. */
  peek(): Promise<R> {
    const { call } = this;
    return call?.round.driver.request(() => this.#promise(call)) ?? never();
  }

  #promise(call: Call): Promise<R> {
    const { driver, answers, writer, isUndoing } = call.round;
    if (this.#pending?.functionNumber === driver.functionNumber) return this.#pending.promise;
    if (call.isNeverStored) {
      if (!isUndoing) throw new RefusedCall(call.name);
      call.set({ outcome: Outcome.CANCELLED, error: "the flow was stopped before this call" });
    }
    if (!call.hasEnded) writer.releaseHeldAnswer();
    const { promise, waiter } = driver.promise(call, () => this.#read(call));
    if (call.hasEnded) answers.offer(waiter);
    this.#pending = { promise, functionNumber: driver.functionNumber };
    return promise;
  }

  /** Asks the child to stop, or withdraws the question. It may still succeed: {@link get} has the outcome. */
  cancel(): void {
    const { call } = this;
    call?.round.driver.request(() => {
      if (call.isNeverStored || call.hasSucceeded) return;
      call.round.writer.releaseHeldAnswer();
      call.isAccountedFor ||= !call.answerRead && call.round.isUndoing === call.data.undo;
      if (!call.data.used) {
        call.round.beginNewAction();
        call.markUsed();
      }
      if (call.isRunning) call.round.writer.cancel([call]);
    });
  }

  /** Returns the path of its node in the run, as `run.approvalLink` needs it. It asks the engine, so call it in a step. */
  async path(): Promise<string> {
    if (!this.call) return never();
    const flowPath = await pathOfFlow(this.call.round);
    return flowPath ? `${flowPath}/${this.call.name}` : this.call.name;
  }

  /** @internal Refuses to be stored in place of its result. */
  toJSON(): never {
    throw new InvalidError("JSON cannot hold a future; await its get(), or use run instead of start");
  }
}

/** Returns the path of a flow in its run, and throws if it has none. */
export async function pathOfFlow(round: Round): Promise<string> {
  const path = await round.host.path();
  if (path === undefined) throw new InvalidError("the flow has no path, because it or a batch around it has no name; give each a name");
  return path;
}
