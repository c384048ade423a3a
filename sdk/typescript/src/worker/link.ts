import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";
import { ShutdownError } from "../errors.js";
import type { Engine, Engines } from "../rpc/engines.js";
import { canRetryForHandler, toHeddleError } from "../rpc/failures.js";
import { Retries } from "../rpc/retries.js";
import { Wakeup } from "../values/timers.js";

/** How long one request about steps or the calls of a flow may take. */
export const storeTimeoutMs = 15_000;

/** Makes the calls of the main thread. They go to the engine that answers the heartbeats, which is the leader if that can be reached. */
export class Link {
  /** The worker has stopped. */
  isClosed = false;
  readonly #engines: Engines;
  readonly #inFlight = new Map<AbortController, Engine>();
  readonly #reconnected = new Wakeup();
  #engine: Engine;

  constructor(engines: Engines) {
    this.#engines = engines;
    this.#engine = engines.current;
  }

  get engineCount(): number {
    return this.#engines.count;
  }

  /**
   * Sends further calls to this engine, including those of the client, which handlers use. It fails the worker's requests at other
   * engines, because no heartbeat would notice if one of those hangs.
   */
  follow(address: string): void {
    this.#engine = this.#engines.adopt(address);
    for (const [request, engine] of this.#inFlight) {
      if (engine !== this.#engine) request.abort();
    }
  }

  /** Ends all pauses. If there is a new leader, it also fails all requests, which may be waiting at the old one. */
  reconnect(hasNewLeader: boolean): void {
    if (hasNewLeader) for (const request of this.#inFlight.keys()) request.abort();
    this.#reconnected.notify();
  }

  /** Ends all requests and pauses for good. */
  close(): void {
    this.isClosed = true;
    this.reconnect(true);
  }

  /** Tries a call once. */
  async send<I extends DescMessage, O extends DescMessage>(
    method: DescMethodUnary<I, O>, input: MessageInitShape<I>, timeoutMs: number, request = new AbortController(),
  ): Promise<MessageShape<O>> {
    if (this.isClosed) throw new ShutdownError("the worker has stopped");
    const engine = this.#engine;
    this.#inFlight.set(request, engine);
    try {
      return (await engine.transport.unary(method, request.signal, timeoutMs, undefined, input)).message;
    } catch (error) {
      if (request.signal.aborted) throw new ConnectError(`${engine.address}: the worker aborted the request`, Code.Unavailable);
      if (this.#engine === engine) this.#engine = this.#engines.next(engine);
      throw error;
    } finally {
      this.#inFlight.delete(request);
    }
  }

  /** Repeats a call until it succeeds or fails for good. To give up, `checkWanted` throws. */
  async repeat<I extends DescMessage, O extends DescMessage>(
    operation: string, method: DescMethodUnary<I, O>, input: MessageInitShape<I>, checkWanted: () => void,
  ): Promise<MessageShape<O>> {
    for (const retries = new Retries(); ; ) {
      checkWanted();
      try {
        return await this.send(method, input, storeTimeoutMs);
      } catch (error) {
        if (!canRetryForHandler(error)) throw toHeddleError(operation, error);
        await this.pause(retries, error);
      }
    }
  }

  /** Waits before the next try of a call, but only until the heartbeats have found an engine again. */
  async pause(retries: Retries, error?: unknown): Promise<void> {
    if (!this.isClosed) await this.#reconnected.sleep(retries.nextPause(this.engineCount, error));
  }
}
