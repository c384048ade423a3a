import { AsyncResource } from "node:async_hooks";
import { create } from "@bufbuild/protobuf";
import { messageOf } from "../errors.js";
import { CallType, type Undos as OwedUndos, type Undoing, UndoingSchema, UndosSchema } from "../gen/heddle/v1/flow_pb.js";
import { undoAnyway, waive } from "../values/error-text.js";
import { maxCalls } from "./bounds.js";
import { isSince } from "./branches-taken.js";
import type { Call } from "./call.js";
import { type Exit, stuck } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { describeChangeSinceStart, describeMissedCall } from "./missed.js";
import { counted, quote } from "./text.js";

const noUndos = create(UndosSchema);

/** Runs a function until it ends or has to wait. */
interface FunctionRunner {
  run(fn: () => unknown): Promise<Exit>;
}

interface UndoFunction {
  run: () => unknown;
  /** It is 1 plus the place of the call before the registration, or 0 if there is none. */
  position: number;
}

/** The undo functions that a round has registered, and those that the flow owes from earlier rounds. */
export class Undos {
  readonly #registered: UndoFunction[] = [];
  #owed: OwedUndos;
  #countAtLastWrite = 0;

  constructor(private readonly round: Ledger) {
    this.#owed = round.state.undos ?? noUndos;
  }

  get count(): number {
    return this.#registered.length;
  }

  register(run: () => unknown): void {
    if (this.round.isUndoing) throw stuck("an undo function registered another one; register all of them in the flow function");
    const scope = new AsyncResource("HeddleUndo"); // The function sees each AsyncLocalStorage as the line that registers it does.
    this.#registered.push({ run: () => scope.runInAsyncScope(run), position: this.round.position.lastReached + 1 });
    // If a retry let one of the failed calls succeed, the function could take a branch that does not register this one.
    if (this.count > this.#owed.count) this.round.markFailuresUsed();
  }

  /**
   * Called when the last registration was the option of a call that a halted function may not add. That option has nothing to undo.
   * If stored work is still to come, it must not count, or it would hide that the undo function of that work is missing.
   */
  dropUndoOfSkippedCall(): void {
    if (this.round.position.hasAnyWorkToCome) this.#registered.pop();
  }

  /** Returns what the flow owes with this round's undo functions, for a write. It returns undefined if that is stored already. */
  takeChange(): OwedUndos | undefined {
    if (this.count === this.#countAtLastWrite) return undefined;
    this.#countAtLastWrite = this.count;
    const change = this.#change(this.#registered, this.#owed);
    this.#owed = change ?? this.#owed;
    return change;
  }

  /** Returns a function that is like `takeChange`, for a write that stores none of the calls that are made from now on. */
  changeBeforeNextCall(): () => OwedUndos | undefined {
    const owed = this.#owed;
    const storedCalls = this.round.calls.length;
    return () => {
      const firstAfterNewCall = this.#registered.findIndex(({ position }) => position > storedCalls);
      return this.#change(firstAfterNewCall < 0 ? this.#registered : this.#registered.slice(0, firstAfterNewCall), owed);
    };
  }

  #change(registered: UndoFunction[], owed: OwedUndos): OwedUndos | undefined {
    const count = Math.max(owed.count, registered.length);
    const positions = [...owed.positions, ...this.#newPositions(registered, owed)].sort((a, b) => a - b).slice(0, 2 * maxCalls);
    if (count === owed.count && positions.length === owed.positions.length) return undefined;
    return create(UndosSchema, { count, positions });
  }

  /** Returns the positions of the registered functions that are not among the stored ones. */
  #newPositions(registered = this.#registered, owed = this.#owed): number[] {
    const stored = new Map<number, number>();
    for (const position of owed.positions) {
      const today = this.#positionToday(position);
      stored.set(today, (stored.get(today) ?? 0) + 1);
    }
    const added: number[] = [];
    for (const { position } of registered) {
      const left = stored.get(position) ?? 0;
      if (left > 0) stored.set(position, left - 1);
      else added.push(position);
    }
    return added;
  }

  /** If a release has removed the call before an undo function, its position moves back to a call that the function still makes. */
  #positionToday(storedPosition: number): number {
    let stored = storedPosition;
    while (this.#isRemovedSince(this.round.calls[stored - 1])) stored--;
    if (stored > this.round.position.highestReached) return stored;
    for (let position = stored; position > 0; position--) {
      const call = this.round.calls[position - 1];
      if (call?.reached && call.canLieAhead) return position;
    }
    return 0;
  }

  #isRemovedSince(call: Call | undefined): boolean {
    return call !== undefined && isSince(call) && !call.reached && !this.round.position.isBehind;
  }

  /**
   * The function, which has ended, may have left out an undo function although it has registered as many. Either one is no longer
   * at its position, or the function has ended where one is owed, and a release may have put another one ahead of that.
   */
  get mayLackOne(): boolean {
    const { position } = this.round;
    const isOneMissing = this.count - this.#newPositions().length < this.#owed.positions.length;
    return isOneMissing || (this.#owed.positions.includes(position.lastReached + 1) && position.hasStoredAhead);
  }

  /**
   * Decides which undo functions run. It throws if they are not those that the flow owes, or would not know all that it has done,
   * unless somebody has waived that.
   */
  plan(end: Exit): Undoing {
    const begun = this.round.undoMarker?.notes.undoing;
    const missed = this.count > 0 ? describeMissedCall(this.round, end) : undefined;
    const difference = begun ? this.#differenceFromBegun(begun, missed !== undefined) : this.#differenceFromOwed(end);
    const error = "error" in end ? `; the error is: ${messageOf(end.error)}` : "";
    if (difference && !this.round.state.waived) throw stuck(difference + waive + error, "heddle.undos_changed");
    if (missed && !this.round.state.waived) throw stuck(missed + waive + undoAnyway + error, "heddle.call_not_reached");
    const moved = this.mayLackOne || missed !== undefined; // So the flow ends as unsure.
    // Additional functions would run first, and find the answers of the others.
    const functions = Math.min(this.count, begun?.functions ?? Infinity);
    return create(UndoingSchema, { functions, codeFailed: end.type === "stuck", moved, waived: difference !== undefined });
  }

  #differenceFromBegun({ functions }: Undoing, hasMissedCall: boolean): string | undefined {
    const begun = "the flow started compensation";
    const advice = "restore the old code until the affected flows have finished";
    if (functions !== this.count) {
      return `${begun} with ${counted(functions, "undo function")}, but its code now registers ${this.count}; ${advice}`;
    }
    if (this.#newPositions().length > 0) return `${begun}, but its code no longer registers the undo functions at the same points; ${advice}`;
    if (hasMissedCall) return undefined; // The error for a missed call is more specific.
    const change = describeChangeSinceStart(this.round);
    return change && `${begun} ${change}; ${advice}`;
  }

  #differenceFromOwed(end: Exit): string | undefined {
    if (this.count >= this.#owed.count) return undefined;
    return `the flow has to run ${counted(this.#owed.count, "undo function")}, but its code has registered ${this.count} ${whyNoMore(end)}`;
  }

  /** Runs the undo functions of a plan, the last one first, until one fails or has to wait. */
  async run(plan: Undoing, driver: FunctionRunner): Promise<Exit> {
    const markerName = this.round.names.next("undo"); // Every round counts it, so that later calls get the same numbers.
    this.round.undoMarker ??= this.#addMarker(markerName, plan);
    this.round.answersRead = [this.round.undoMarker.place];
    for (const undo of this.#registered.slice(0, plan.functions).reverse()) {
      const end = await driver.run(undo.run);
      if (end.type !== "returned") return end;
    }
    return { type: "returned", value: undefined };
  }

  #addMarker(name: string, undoing: Undoing): Call {
    for (const call of this.round.calls) {
      if (call.isUnsuccessful && !call.data.used) call.markUsed(); // A retry must not continue work that is being undone.
    }
    // Later rounds must be able to read the answers that the marker lists.
    this.round.answersRead = this.round.answersRead.filter((place) => !this.round.calls[place]?.isUnreadable);
    const marker = this.round.addCall(name, CallType.UNDO);
    marker.succeed(this.round.clockUs);
    marker.editNotes({ undoing });
    return marker;
  }
}

/** Returns the second half of the error about too few undo functions: where the function has ended, and what to do. */
function whyNoMore(end: Exit): string {
  if (end.type === "stuck") return "by the time the flow function fails; fix the code";
  if (end.type !== "stopped") return "by the time the flow function throws; if new code throws that error, wrap the code in f.since, or register the undo functions before it";
  if (end.newCall) return `when the flow stops at the new call ${quote(end.newCall)}; wrap that call in f.since`;
  return "when the flow stops; register the undo functions as early as the old code did";
}
