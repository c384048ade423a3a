// In `const p = branch(); await other; await p`, p may be rejected before it has a handler. Node would end the process
// for that, and so would every worker that got the flow next. So each promise that a flow's function makes gets a handler.
// A listener for unhandledRejection would not do: the application's own listeners would still be called, and many of them exit.
import { messageOf } from "../errors.js";
import { CallPromise } from "./call-promise.js";
import { endsFlow } from "./exit.js";
import type { Ledger } from "./ledger.js";

/** Handles the rejections of a round's promises, and logs those that the function does not look at. */
export class Rejections {
  readonly #withoutHandler: Promise<unknown>[] = [];
  /** V8 also names an async function's own promise as a parent if that awaits a plain value. So only the log relies on this. */
  readonly #parents = new Set<Promise<unknown>>();
  readonly #failures = new Map<Promise<unknown>, Error>();

  constructor(private readonly round: Ledger) {}

  add(promise: Promise<unknown>, parent: Promise<unknown> | undefined): void {
    if (!(promise instanceof CallPromise)) this.#withoutHandler.push(promise);
    if (parent && !(parent instanceof CallPromise)) this.#parents.add(parent);
  }

  /** Gives the new promises their handlers. That is early enough, since Node looks for rejections only after all ticks and microtasks. */
  addHandlers(): void {
    for (const promise of this.#withoutHandler.splice(0)) {
      try {
        // The then of a subclass may begin work, such as a query.
        Promise.prototype.then.call(promise, undefined, (reason) => this.#noteRejection(promise, reason));
      } catch {
        // It is of a subclass whose constructor takes other arguments, and which has to look after its own rejections.
      }
    }
  }

  #noteRejection(promise: Promise<unknown>, reason: unknown): void {
    if (this.#parents.has(promise)) return;
    if (endsFlow(reason)) this.#failures.set(promise, reason);
    else this.round.host.context.log.warn("a branch of the flow threw an error, and nothing awaits it yet", { error: messageOf(reason) });
  }

  /** Called when the function has returned. Logs the failures of branches that it has never awaited. */
  logIgnoredFailures(): void {
    for (const [promise, { message }] of this.#failures) {
      if (this.#parents.has(promise)) continue;
      this.round.noteMistake(`the flow returned without awaiting a branch that failed: ${message}`);
    }
  }
}
