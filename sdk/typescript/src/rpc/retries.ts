import { retryAfterMs } from "./failures.js";

/** Paces a loop that repeats a call. The next engine is asked at once, and a pause follows when each has been asked. */
export class Retries {
  readonly #firstMs: number;
  readonly #maxMs: number;
  #failures = 0;
  #pauses = 0;

  constructor(firstMs = 50, maxMs = 5000) {
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
  }

  /** Forgets the failures. Call it when an engine has answered. */
  reset(): void {
    this.#failures = 0;
    this.#pauses = 0;
  }

  /** Counts a failed try, and returns the milliseconds to wait before the next one. */
  nextPause(engineCount: number, error: unknown): number {
    this.#failures++;
    const allWereAsked = this.#failures > 1 && this.#failures % engineCount === 0;
    const askedFor = retryAfterMs(error);
    if (!allWereAsked && askedFor === 0) return 0;
    const longest = Math.min(this.#firstMs * 2 ** this.#pauses++, this.#maxMs);
    return Math.max((longest * (1 + Math.random())) / 2, askedFor);
  }
}
