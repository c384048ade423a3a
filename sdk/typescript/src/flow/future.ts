import { InvalidError } from "../errors.js";
import { Outcome } from "../gen/heddle/v1/common_pb.js";
import { shareClasses } from "../values/copies.js";
import type { Answers } from "./answers.js";
import { type FunctionDriver, never } from "./call-promise.js";
import type { Call } from "./call.js";
import { RefusedCall } from "./exit.js";
import type { Ledger } from "./ledger.js";
import type { Writer } from "./writer.js";

// What a future needs of the round.
interface RoundOfFuture extends Ledger {
  readonly writer: Writer;
  readonly answers: Answers;
  readonly driver: FunctionDriver;
}

/** A handle for a child or an approval request that a flow started. Keep it in a local variable of the flow function. */
export class Future<R = unknown> {
  /** @internal It is undefined if the round was over before the call was made. */
  readonly call: Call | undefined;
  readonly #round: RoundOfFuture;
  readonly #read: (call: Call) => R;
  #pending?: { promise: Promise<R>; functionNumber: number };

  /** @internal */
  constructor(round: RoundOfFuture, call: Call | undefined, read: (call: Call) => R) {
    this.call = call;
    this.#round = round;
    this.#read = read;
  }

  /** Waits for completion, and returns the result. Throws an OutcomeError if the child did not succeed. */
  get(): Promise<R> {
    if (this.call && this.#round.isUndoing) this.call.isAccountedFor = true;
    return this.peek();
  }

  /** @internal Is `get` for the option undo, which leaves interrupted work alone, and so does not account for it. */
  peek(): Promise<R> {
    const { call } = this;
    if (!call) return never();
    return this.#round.driver.request(() => this.#promise(call)) ?? never();
  }

  #promise(call: Call): Promise<R> {
    const { driver, answers, writer, isUndoing } = this.#round;
    if (this.#pending?.functionNumber === driver.functionNumber) return this.#pending.promise;
    if (call.isNeverStored) {
      if (!isUndoing) throw new RefusedCall(call.name);
      call.set({ outcome: Outcome.CANCELLED, error: "the flow was stopped before this call" });
    }
    if (!call.hasEnded) writer.allowHeldAnswerWrite();
    const { promise, waiter } = driver.promise(call, () => this.#read(call));
    if (call.hasEnded) answers.offer(waiter);
    this.#pending = { promise, functionNumber: driver.functionNumber };
    return promise;
  }

  /**
   * Requests cancellation of the child, or withdraws the approval request. It may still succeed: call {@link get} for the
   * outcome.
   */
  cancel(): void {
    const { call } = this;
    if (!call) return;
    this.#round.driver.request(() => {
      if (call.isNeverStored || call.hasSucceeded) return;
      this.#round.writer.allowHeldAnswerWrite();
      call.isAccountedFor ||= !call.answerRead && this.#round.isUndoing === call.data.undo;
      if (!call.data.used) {
        this.#round.beginNewAction();
        call.markUsed();
      }
      if (call.isRunning) this.#round.writer.cancel([call]);
    });
  }

  /** Returns the node's path in the run, for use with `run.approvalLink`. It queries the engine, so call it in a step. */
  async path(): Promise<string> {
    if (!this.call) return never();
    const flowPath = await pathOfFlow(this.#round);
    return flowPath ? `${flowPath}/${this.call.name}` : this.call.name;
  }

  /** @internal Refuses to be stored in place of its result. */
  toJSON(): never {
    throw new InvalidError("JSON cannot hold a future; await its get(), or use run instead of start");
  }
}

/** Returns the path of a flow in its run, and throws if it has none. */
export async function pathOfFlow(round: Ledger): Promise<string> {
  const path = await round.host.path();
  if (path === undefined) throw new InvalidError("the flow has no path that identifies it within its workflow, because the flow or an enclosing batch has no name; name the flow and each enclosing batch");
  return path;
}

shareClasses({ Future });
