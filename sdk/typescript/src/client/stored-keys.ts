// If uniqueByArgs is a stored default of a kind, the engine makes the key from the arguments that it gets. Where a schema has edited
// those, the client has to send the key of the arguments as they were passed. So it needs to know these kinds.
import { DeniedError } from "../errors.js";
import { KindService } from "../gen/heddle/v1/kind_pb.js";
import { unlessAborted } from "../rpc/abort.js";
import type { Connection } from "../rpc/connection.js";

const keepMs = 10_000;

/** @internal Knows the kinds that have uniqueByArgs as a stored default, if the client's token may read those. */
export class StoredKeys {
  readonly #connection: Connection;
  #kinds: Promise<Set<string>> | undefined;
  #expiresAt = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  async isUniqueByArgs(kind: string, signal: AbortSignal | undefined): Promise<boolean> {
    if (!this.#kinds || performance.now() >= this.#expiresAt) this.#kinds = this.#read();
    return (await unlessAborted(this.#kinds, signal)).has(kind);
  }

  /** Makes the next question go to an engine. */
  forget(): void {
    this.#kinds = undefined;
  }

  async #read(): Promise<Set<string>> {
    this.#expiresAt = Infinity;
    try {
      const { kinds } = await this.#connection.ask("submit", KindService.method.list, {});
      this.#expiresAt = performance.now() + keepMs;
      return new Set(kinds.flatMap(({ defaults }) => (defaults?.uniqueByArgs ? [defaults.kind] : [])));
    } catch (error) {
      if (error instanceof DeniedError) return new Set();
      this.forget();
      throw error;
    }
  }
}
