import { HeddleError, messageOf } from "../errors.js";
import { nextTurn } from "../values/timers.js";

// A promise that knows whether anything has asked for its outcome. For a subclass of Promise, await calls `then` too.
class WatchedPromise<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise;
  isAwaited = false;

  // oxlint-disable-next-line unicorn/no-thenable -- This class is a promise.
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null, onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(onValue, onError);
  }

  // Is `catch`, but does not count as awaiting.
  observeFailure(onError: (error: unknown) => void): Promise<unknown> {
    return super.then(undefined, onError);
  }
}

/** The steps and additions that the handler of a job has started. A forgotten `await` must not let the job succeed without them. */
export class StartedWork {
  readonly #unsettled = new Set<Promise<unknown>>();
  readonly #failures: { operation: string; promise: { isAwaited: boolean }; cause: unknown }[] = [];

  /** Returns the promise for the handler. If that awaits it late or never, its rejection does not end the process. */
  add<T>(operation: string, work: Promise<T>): Promise<T> {
    const promise = new WatchedPromise<T>((resolve) => resolve(work));
    const settled = promise.observeFailure((cause) => this.#failures.push({ operation, promise, cause }));
    this.#unsettled.add(settled);
    void settled.then(() => this.#unsettled.delete(settled));
    return promise;
  }

  /** Waits until all the work has ended. */
  async untilSettled(): Promise<void> {
    do {
      await Promise.all(this.#unsettled);
      await nextTurn(); // The end of one step may start another.
    } while (this.#unsettled.size > 0);
  }

  /** Waits until all the work has ended. It throws if some has failed, and nothing has awaited it. */
  async finish(): Promise<void> {
    await this.untilSettled();
    const unseen = this.#failures.find(({ promise }) => !promise.isAwaited);
    if (!unseen) return;
    const { operation, cause } = unseen;
    throw new HeddleError(`${operation} failed, and the handler did not await it: ${messageOf(cause)}`, { cause });
  }
}
