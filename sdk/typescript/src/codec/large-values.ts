import { createHash } from "node:crypto";
import { InvalidError } from "../errors.js";
import { asBuffer } from "../values/bytes.js";
import { checkInteger, checkKeys, checkNumber } from "../values/check.js";
import { type Duration, toMillis } from "../values/duration.js";
import { largeValuesName } from "../values/stored-form.js";
import type { Codec } from "./chain.js";

/** External storage for large values, such as an S3 bucket. A name is 64 hexadecimal digits, and always refers to the same value. */
export interface ValueStore {
  /** Stores a value durably. It must also succeed if the name already exists. */
  put(name: string, value: Uint8Array, options: { signal: AbortSignal }): Promise<unknown>;
  /** Returns a value, and throws if there is none. */
  get(name: string, options: { signal: AbortSignal }): Promise<Uint8Array>;
}

/** The settings of {@link largeValues}. */
export interface LargeValuesOptions {
  store: ValueStore;
  /** Values larger than this are written to the store. Default 128 KiB. With Infinity, the codec only reads from the store. */
  thresholdBytes?: number;
  /** The size of the in-memory cache, which avoids fetching a flow's values again on each replay. Default 64 MiB. */
  cacheBytes?: number;
  /** The timeout for each call to the store, after which the call's signal aborts. Default one minute. */
  timeout?: Duration;
}

/** Returns the codec that keeps large payloads in your store, as Go's `sdkcodec.LargeValues` does. List it last in `codecs`. */
export function largeValues(options: LargeValuesOptions): Codec {
  checkKeys("largeValues", options, ["store", "thresholdBytes", "cacheBytes", "timeout"]);
  const { store, thresholdBytes = 128 << 10, cacheBytes = 64 << 20, timeout = "1m" } = options;
  if (!store?.put || !store.get) throw new InvalidError("largeValues: store must have the methods put and get");
  const timeoutMs = Math.ceil(toMillis(timeout, "timeout"));
  checkInteger("timeout", timeoutMs, 1);
  checkNumber("thresholdBytes", thresholdBytes, 0, Infinity);
  checkNumber("cacheBytes", cacheBytes, 0, Infinity);
  const cache = new ValueCache(cacheBytes);
  const puts = new RecentPuts();
  return {
    name: largeValuesName,
    async encode(value) {
      if (value.length <= thresholdBytes) return undefined;
      const name = nameOf(value);
      await puts.once(name, () => store.put(name, value, { signal: AbortSignal.timeout(timeoutMs) }));
      cache.keep(name, value);
      return Buffer.from(name);
    },
    async decode(encoded) {
      const name = asBuffer(encoded).toString();
      // Whoever submits a job must not be able to choose a path in the store.
      if (!/^[0-9a-f]{64}$/.test(name)) throw new Error("the reference to the stored value is damaged");
      let value = cache.get(name);
      if (!value) {
        value = await store.get(name, { signal: AbortSignal.timeout(timeoutMs) });
        if (nameOf(value) !== name) throw new Error(`the store returned the wrong content for ${name}; restore the original value`);
      }
      cache.keep(name, value);
      return value;
    },
  };
}

function nameOf(value: Uint8Array): string {
  return createHash("sha256").update(value).digest("hex");
}

// How long a value that was put is not put again. Many jobs may share one value, and some stores take only one write a second for each name.
const rewriteAfterMs = 60_000;

// Lets each name be written by one caller at a time, and by none for a while once that has succeeded.
class RecentPuts {
  readonly #running = new Map<string, Promise<void>>();
  // The times at which writes have succeeded, the oldest first.
  readonly #endedAt = new Map<string, number>();

  async once(name: string, write: () => Promise<unknown>): Promise<void> {
    for (const [oldName, endedAt] of this.#endedAt) {
      if (performance.now() - endedAt < rewriteAfterMs) break;
      this.#endedAt.delete(oldName);
    }
    if (this.#endedAt.has(name)) return;
    let running = this.#running.get(name);
    if (!running) {
      running = this.#write(name, write).finally(() => this.#running.delete(name));
      this.#running.set(name, running);
    }
    await running;
  }

  async #write(name: string, write: () => Promise<unknown>): Promise<void> {
    await write();
    this.#endedAt.set(name, performance.now());
  }
}

// Keeps the values that were used last. A Map iterates in the order of insertion, so the oldest comes first.
class ValueCache {
  readonly #values = new Map<string, Uint8Array>();
  #freeBytes: number;

  constructor(maxBytes: number) {
    this.#freeBytes = maxBytes;
  }

  get(name: string): Uint8Array | undefined {
    return this.#values.get(name);
  }

  keep(name: string, value: Uint8Array): void {
    if (!this.#values.delete(name)) this.#freeBytes -= value.length;
    this.#values.set(name, value);
    for (const [oldName, oldValue] of this.#values) {
      if (this.#freeBytes >= 0) break;
      this.#values.delete(oldName);
      this.#freeBytes += oldValue.length;
    }
  }
}
