import { create } from "@bufbuild/protobuf";
import { causesOf, OutcomeError } from "../errors.js";
import type { Call, Waiter } from "../flow/call.js";
import { awaitsInCleanup, cleanupAdvice, isInNamedCatchHandler } from "../flow/cancel.js";
import { type Exit, ExitSignal } from "../flow/exit.js";
import type { FlowHost } from "../flow/host.js";
import { atLine } from "../flow/lines.js";
import { playRound, type RoundWatcher } from "../flow/play.js";
import type { Round } from "../flow/round.js";
import { quote } from "../flow/text.js";
import { Outcome } from "../gen/heddle/v1/common_pb.js";
import type { FlowState } from "../gen/heddle/v1/flow_pb.js";
import { OpenFlowSchema } from "../gen/heddle/v1/flow_view_pb.js";
import type { FlowHandler } from "../kinds/kind.js";
import { standInHost } from "../preview/preview.js";

/** A loop may never end on empty answers. */
const maxGuesses = 100;

/** A call that a cancel skips. If it may also be a fallback or a report, it is not sure to clean up. */
export interface SkippedCleanup {
  text: string;
  isSure: boolean;
}

/**
 * Plays a cancelled flow once more, as if the cancel were an error that its function can catch. That runs no step and stores nothing.
 * If the function then makes a call in a catch or finally block and ends, the call cleans up, and the real cancel skips it.
 * Any other call may clean up if the function does not make it in a third play, in which the cancelled calls succeed.
 */
export async function findSkippedCleanup(handler: FlowHandler, host: FlowHost, stored: FlowState): Promise<SkippedCleanup | undefined> {
  async function play(outcome: Outcome): Promise<CancelProbe> {
    const state = { ...stored, stopping: false, overdue: false, mail: [] };
    const probe = new CancelProbe(handler.fn, outcome);
    await playRound(handler, standInHost(host.client, create(OpenFlowSchema, { job: host.lease }), state), probe);
    return probe;
  }

  const { nextWork, cleansUp, hasDoneWork } = await play(Outcome.CANCELLED);
  if (!nextWork) return undefined;
  const skips = `cancelling the flow skips the call ${describeCall(nextWork)}`;
  if (cleansUp) return { text: `${skips}, which cleans up in a catch or finally block; ${cleanupAdvice}`, isSure: true };
  if (!hasDoneWork) return undefined;
  const { newCalls } = await play(Outcome.SUCCEEDED);
  if (newCalls.some((call) => describeCall(call) === describeCall(nextWork))) return undefined;
  return { text: `${skips}, which seems to handle a failure; ${cleanupAdvice}`, isSure: false };
}

function describeCall({ name, trace }: Call): string {
  return quote(name) + atLine(trace);
}

class CancelProbe implements RoundWatcher {
  /** The first new step or child that follows the cancelled calls. */
  nextWork?: Call;
  cleansUp = false;
  #round!: Round;
  /** The places of the calls that the cancel has ended. */
  readonly #cancelled = new Set<number>();
  #firstNewPlace = 0;
  #guesses = 0;

  /** `outcome` is what the function sees of the calls that the cancel has ended. */
  constructor(private readonly fn: Function, private readonly outcome: Outcome) {}

  get newCalls(): Call[] {
    return this.#round.calls.slice(this.#firstNewPlace);
  }

  /** A step or a child has succeeded before the cancel. */
  get hasDoneWork(): boolean {
    return this.#round.calls.slice(0, this.#firstNewPlace).some((call) => call.isWork && call.hasSucceeded);
  }

  noteRoundStart(round: Round): void {
    this.#round = round;
    this.#firstNewPlace = round.calls.length;
    for (const call of round.calls) {
      if (call.data.outcome === Outcome.CANCELLED && !call.data.used) this.#endAsCancelled(call);
    }
  }

  #endAsCancelled(call: Call): void {
    call.set({ outcome: this.outcome, endedUs: call.data.endedUs || BigInt(this.#round.clockUs) });
    call.guessed = call.isWait || call.hasSucceeded;
    this.#cancelled.add(call.place);
  }

  guessAwaited(): void {
    const waiters = [...this.#round.answers.waiters].filter(({ isAbandoned }) => !isAbandoned);
    this.guess(waiters.find(({ call }) => call.place >= this.#firstNewPlace && call.isWork) ?? waiters[0]);
  }

  /** Cancels the calls at which the flow stands, and lets the work succeed that follows. A new wait shows that the flow goes on. */
  guess(waiter: Waiter | undefined): void {
    const round = this.#round;
    if (!waiter || ++this.#guesses > maxGuesses) throw new ExitSignal({ type: "rerun" });
    const { call } = waiter;
    if (this.#cancelled.size === 0) this.#firstNewPlace = round.calls.length;
    if (call.place < this.#firstNewPlace) {
      this.#endAsCancelled(call);
    } else if (call.isWork) {
      call.succeed(round.clockUs);
      call.guessed = true;
    } else {
      throw new ExitSignal({ type: "rerun" });
    }
    round.answers.offer(waiter);
  }

  noteFunctionEnd(end: Exit): void {
    const followsCancel = (call: Call) => call.data.after.some((place) => this.#cancelled.has(place));
    const next = this.newCalls.find((call) => call.isWork && call.answerRead && followsCancel(call));
    if (!next) return;
    const hasCleanupBlock = awaitsInCleanup(this.fn) || isInNamedCatchHandler(this.fn, next);
    this.nextWork = next;
    this.cleansUp = this.#mayHaveCleanedUp(end, hasCleanupBlock);
  }

  #mayHaveCleanedUp(end: Exit, hasCleanupBlock: boolean): boolean {
    if (end.type === "failed") {
      return hasCleanupBlock || causesOf(end.error).some((cause) => cause instanceof OutcomeError && cause.outcome === "cancelled");
    }
    // A block that returns may also be a fallback. It only counts if work is done that no undo function takes back.
    return end.type === "returned" && hasCleanupBlock && this.hasDoneWork && this.#round.undos.count === 0;
  }

  beginLookAhead(): boolean {
    return false;
  }

  // The findings of a preview do not matter here.
  add(): void {}
  noteLateCall(): void {}
  noteSince(): void {}
  noteOtherEvents(): void {}
  noteOtherArgs(): void {}
  noteStuck(): void {}
  noteRoundEnd(): void {}
}
