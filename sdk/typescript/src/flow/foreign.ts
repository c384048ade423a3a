// Explains to a flow that waits for a promise which is not one of its calls where that comes from.
import type { Call } from "./call.js";
import { atLine, libraryOf, type Trace, traceHere } from "./lines.js";
import { quote } from "./text.js";

/** A library makes a few promises for each wait, and the await in the user's code makes one more. */
const tracesKept = 8;

/** A trace is slow, and a loop of async helpers makes many promises. So only this many in a row get one, unless something is wrong. */
const maxQuickTraces = 32;

/** Why a limiter that outlives the function fails. */
export const limiterAdvice = "create any limiter or mutex inside the flow function, because a shared one leaks a slot when a flow waits";

const advice = "put that work into f.step, and use f.sleep for timers";
const libraryAdvice = `to retry, let the step throw and set the flow's retry option; ${limiterAdvice}`;

/** Remembers where a function that waits for none of its calls has made its last promises. */
export class ForeignPromises {
  readonly #traces: Trace[] = [];
  #promises = 0;
  #lastCall?: Call;

  noteAnswer(call: Call): void {
    this.#lastCall = call;
  }

  notePromise(tracesAll: boolean): void {
    this.#promises++;
    if (this.#promises > maxQuickTraces && !tracesAll) {
      this.#traces.length = 0; // They would name a line that the function has left.
      return;
    }
    this.#traces.unshift(traceHere());
    this.#traces.length = Math.min(this.#traces.length, tracesKept);
  }

  clear(): void {
    this.#promises = 0;
    this.#traces.length = 0;
  }

  /** Names the promise with its line and its library, as far as those are known, and the cure. */
  describe(): string {
    // A library may wait in a callback of its own, far from the user's code.
    const afterCall = this.#lastCall ? `, after its call ${quote(this.#lastCall.name)}${atLine(this.#lastCall.trace)}` : "";
    const line = this.#traces.map(atLine).find(Boolean) ?? afterCall;
    const library = this.#traces.map(libraryOf).find(Boolean);
    return `a promise that is not one of its calls${line}${library ? `, in ${library}` : ""}; ${advice}; ${libraryAdvice}`;
  }
}
