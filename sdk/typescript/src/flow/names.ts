import { CallType } from "../gen/heddle/v1/flow_pb.js";
import { maxNameBytes } from "./bounds.js";
import type { Call } from "./call.js";
import { cutText } from "./text.js";

/** Returns "pay" for "pay#2". */
export function withoutNumber(name: string): string {
  return name.replace(/#\d+$/, "");
}

/** Shortens a long name as it is stored, so that a number still fits. */
export function leaveRoomForNumber(name: string): string {
  return cutText(name, maxNameBytes - "#20000".length);
}

function countUse(uses: Map<string, number>, name: string): number {
  const count = (uses.get(name) ?? 0) + 1;
  uses.set(name, count);
  return count;
}

/** Finds the calls of a flow by name, and numbers the names that its function repeats. */
export class Names {
  readonly #calls = new Map<string, Call>();
  /** The exact names that the function has used. */
  readonly ownNames = new Set<string>();
  readonly #uses = new Map<string, number>();
  /** The stored calls of undo functions, by their names with and without the number. */
  readonly #undoCalls = new Map<string, Call[]>();
  readonly #usesInUndo = new Map<string, number>();

  add(call: Call): void {
    if (call.data.type === CallType.UNDO) return; // The function must never find this marker.
    this.#calls.set(call.name, call);
    if (!call.data.undo || call.reached) return;
    for (const name of new Set([call.name, withoutNumber(call.name)])) {
      const calls = this.#undoCalls.get(name) ?? [];
      calls.push(call);
      this.#undoCalls.set(name, calls);
    }
  }

  find(name: string): Call | undefined {
    return this.#calls.get(name);
  }

  /**
   * Counts a use of a name, and returns the name of that call: "pay", then "pay#2", and so on. It passes over those that the
   * function has given to a call itself, so a release can give one call its number without changing the others.
   */
  next(name: string): string {
    const plain = leaveRoomForNumber(name);
    const count = countUse(this.#uses, plain);
    const numbered = count > 1 ? `${plain}#${count}` : plain;
    return this.ownNames.has(numbered) ? this.next(name) : numbered;
  }

  /**
   * Names a call of an undo function. The n-th call of a name gets the name of the n-th one that undo functions have stored,
   * whatever its number. The numbers continue those of the flow's function, so a release can change them.
   */
  nextInUndo(name: string): string {
    countUse(this.#usesInUndo, name);
    let numbered = this.next(name);
    const stored = this.#undoCalls.get(leaveRoomForNumber(name)) ?? [];
    for (let call = stored.shift(); call; call = stored.shift()) {
      if (!call.reached) return call.name;
    }
    while (this.#calls.has(numbered)) numbered = this.next(name);
    return numbered;
  }

  /** Returns how often undo functions have used a name in this round. */
  usesInUndo(name: string): number {
    return this.#usesInUndo.get(name) ?? 0;
  }
}
