import { CallType } from "../gen/heddle/v1/flow_pb.js";
import type { RoundResult } from "../worker/flow-host.js";
import type { Waiter } from "./answers.js";
import { type Call, callTypeNames } from "./call.js";
import { BugError, type Exit, ExitSignal } from "./exit.js";
import { withoutNumber } from "./names.js";
import type { Finding, FindingType } from "./preview-report.js";
import type { Round } from "./round.js";
import { quote } from "./text.js";

/** A finding about one flow. */
export type FlowFinding = Pick<Finding, "type" | "text" | "guess">;

/** A loop may never end on empty answers. */
const maxGuesses = 100;

/** Gathers the findings of a round that is only played, and makes up the answers that it would have to wait for. */
export class RoundPreview {
  readonly findings: FlowFinding[] = [];

  #guesses = 0;
  #firstGuess = "";
  /** No stored call lay ahead at the last guess. The preview then only looks for calls that a release has moved further down. */
  #hasCaughtUp = false;
  #hasLateCall = false;

  /** The round that a cancel would bring repeats much of the other one, so it only has the findings about the cancel. */
  constructor(private readonly playsCancel: boolean) {}

  add(type: FindingType, sentence: string): void {
    if (this.playsCancel && type !== "stuck if cancelled" && type !== "unsure if cancelled") return;
    // Once nothing lies ahead, a flow can only get stuck on something that is stored, so the guesses do not matter.
    const isCertain = this.#guesses === 0 || (type === "stuck" && this.#hasCaughtUp && !this.#hasLateCall);
    const text = isCertain ? sentence : `${sentence} (a guess, from an empty answer of ${quote(this.#firstGuess)})`;
    if (!this.findings.some((finding) => finding.text === text)) this.findings.push({ type, text, guess: !isCertain });
  }

  /** The finding leaves out the number of a repeated name, so that all iterations of a loop are one. */
  noteLateCall(call: Call): void {
    this.#hasLateCall = true;
    const sort = callTypeNames[call.data.type]?.replace(/^an? /, "");
    const text = `would ${call.isWork ? "run" : "make"} the new ${sort} ${quote(withoutNumber(call.name))}, although they are past it`;
    if (!this.findings.some((finding) => finding.text.startsWith(text))) this.add("late call", text);
  }

  /** Makes up one of the answers for which the flow would park. */
  guessAwaited(round: Round): void {
    const open = [...round.answers.waiters].filter(({ call }) => call.isRunning || !round.isHalted);
    const waiter = open.find(({ call }) => call.notes.late) ?? open[0];
    if (!waiter) throw new ExitSignal({ type: "rerun" });
    this.guess(waiter);
  }

  /** Gives a call an empty answer. If the function has read all that the flow has stored, it ends the round instead. */
  guess(waiter: Waiter): void {
    const { call } = waiter;
    const { round } = call;
    this.#hasCaughtUp = !round.position.hasStoredAhead && !round.replies.owesRejection;
    const hasSeenAll = this.#hasCaughtUp && !round.calls.slice(0, round.state.calls.length).some(isUnread);
    if (hasSeenAll || this.#guesses === maxGuesses) {
      if (!this.#hasCaughtUp) this.add("not played", "cannot be previewed: the function does not get back to its stored calls");
      throw new ExitSignal({ type: "rerun" });
    }
    this.#firstGuess ||= withoutNumber(call.name);
    this.#guesses++;
    call.succeed(Math.max(round.clockUs, Number(call.data.dueUs)));
    call.guessed = true;
    round.answers.offer(waiter);
  }

  noteFunctionEnd(round: Round, end: Exit): void {
    if ((end.type !== "returned" && end.type !== "failed") || round.isHalted || !round.position.isBehind) return;
    const verb = end.type === "returned" ? "return" : "fail";
    this.add("ends early", `would ${verb} before they get to ${quote(withoutNumber(round.position.nextAhead))}`);
  }

  noteStuck(error: Error): void {
    const [why] = error.message.split("\n", 1);
    if (this.playsCancel) this.add("stuck if cancelled", `would be stuck if cancelled first: ${why}`);
    else this.add("stuck", `would be stuck: ${why}`);
  }

  noteRoundEnd(round: Round, result: RoundResult): void {
    const hasTrippedOverGuess = this.#hasCaughtUp && result.error instanceof BugError;
    if (result.error && !result.round && !hasTrippedOverGuess) return this.noteStuck(result.error);
    if (this.playsCancel && round.undos.mayLackOne) {
      this.add("unsure if cancelled", 'would be marked "unsure" if cancelled: the release has changed what surrounds an undo function');
    }
    const unreachedBefore = new Set(round.state.unreached);
    for (const { reached, data } of round.calls) {
      if (reached || data.undo || data.type === CallType.SINCE || unreachedBefore.has(data.place)) continue;
      this.add("unreached", `would no longer reach ${quote(withoutNumber(data.name))}`);
    }
  }
}

/** The function may still come to the call, or to its answer. */
function isUnread(call: Call): boolean {
  return !call.data.undo && (!call.reached || (call.hasEnded && !call.answerRead));
}
