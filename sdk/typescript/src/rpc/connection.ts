import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { InvalidError, messageOf, NotFoundError } from "../errors.js";
import { refuseInFlow, type RunningHandler } from "../scope.js";
import type { Logger } from "../values/logger.js";
import { clearTimeout, setTimeout } from "../values/timers.js";
import { unlessAborted } from "./abort.js";
import type { Engine, WrapTransport } from "./engine.js";
import { Engines } from "./engines.js";
import { canRetry, canRetryForHandler, isMisconfigured, toHeddleError } from "./failures.js";
import { Retries } from "./retries.js";
import type { ConnectionSettings } from "./settings.js";

export type { ConnectionSettings };

/** How long one request waits at the engine. Some load balancers give up a call after 30 seconds. */
export const longPollMs = 25_000;

const defaultTimeoutMs = longPollMs + 10_000;
const logOutageAfterMs = 1000;

/** How one call is made and repeated. */
export interface CallSettings {
  /** The call is repeated only if the engine has surely done nothing. */
  onceOnly?: boolean;
  /** Ends the call, which then throws the signal's reason. */
  signal?: AbortSignal;
  /** Bounds each try. The default allows for a long poll, and 0 sets no limit. */
  timeoutMs?: number;
  /** Replaces the client's `retryFor`. */
  retryForMs?: number;
  /** The handler on whose behalf a repeatable call is made. While it is active, the default of `retryFor` does not apply. */
  handler?: RunningHandler;
}

/** Makes one try of a call. It passes `options` on to the method of the service. */
export type Try<T> = (engine: Engine, options: { signal: AbortSignal | undefined; timeoutMs: number }) => Promise<T>;

/** Makes calls to a cluster, and repeats them where that is safe. It applies no codecs. */
export class Connection {
  readonly settings: ConnectionSettings;
  readonly engines: Engines;
  readonly #logger: Logger | undefined;
  #outageIsLogged = false;

  constructor(settings: ConnectionSettings, logger?: Logger, wrapTransport?: WrapTransport) {
    this.settings = settings;
    this.engines = new Engines(settings, wrapTransport);
    this.#logger = logger;
  }

  /** Tries a call at one engine after the other. The time for that counts from the first failure. `operation` names it in errors. */
  async call<T>(operation: string, tryOnce: Try<T>, settings: CallSettings = {}): Promise<T> {
    refuseInFlow(operation);
    // The settings are often the caller's options. A call that ignored their transaction would take effect despite a rollback.
    if ("tx" in settings && settings.tx !== undefined) throw new InvalidError(`${operation}: does not support "tx"; call it after the commit`);
    const { signal, onceOnly, handler, timeoutMs = defaultTimeoutMs } = settings;
    const retries = new Retries();
    const misconfigured = new Set<Engine>();
    let firstFailureAt: number | undefined;
    for (;;) {
      const engine = this.engines.current;
      try {
        const answer = await tryOnce(engine, { signal, timeoutMs });
        this.#noteAnswer(engine);
        return answer;
      } catch (error) {
        signal?.throwIfAborted();
        const isTemporary = handler ? canRetryForHandler(error) : canRetry(error);
        if (isTemporary) {
          this.engines.avoidUnreached(engine, error);
          this.engines.switchFrom(engine);
        }
        if (isMisconfigured(error)) misconfigured.add(engine);
        firstFailureAt ??= performance.now();
        const failingMs = performance.now() - firstFailureAt;
        const retryForMs = settings.retryForMs ?? (handler?.isActive ? this.settings.handlerRetryForMs : this.settings.retryForMs);
        const isHopeless = failingMs >= retryForMs || misconfigured.size >= this.engines.count;
        if (isHopeless || !isTemporary || (onceOnly && !canRetry(error, true))) throw toHeddleError(operation, error);
        if (failingMs >= logOutageAfterMs) this.#noteOutage(error);
        await pause(Math.min(retries.nextPause(this.engines.count, error), retryForMs - failingMs), signal);
      }
    }
  }

  /** Is {@link call} for a request that is the same in every try. */
  async ask<I extends DescMessage, O extends DescMessage>(
    operation: string,
    method: DescMethodUnary<I, O>,
    request: MessageInitShape<I>,
    settings?: CallSettings,
  ): Promise<MessageShape<O>> {
    const response = await this.call(
      operation,
      (engine, { signal, timeoutMs }) => engine.transport.unary(method, signal, timeoutMs, undefined, request),
      settings,
    );
    return response.message;
  }

  /** Makes a call that removes something. If only the answer to an earlier try may have been lost, "not found" means success. */
  async remove(operation: string, tryOnce: Try<unknown>, settings?: CallSettings): Promise<void> {
    let mayBeDone = false;
    const tryAndNote: Try<unknown> = (engine, options) =>
      tryOnce(engine, options).catch((error: unknown) => {
        mayBeDone ||= canRetry(error) && !canRetry(error, true);
        throw error;
      });
    try {
      await this.call(operation, tryAndNote, settings);
    } catch (error) {
      if (!(mayBeDone && error instanceof NotFoundError)) throw error;
    }
  }

  /** Closes idle connections. Calls in progress continue. */
  close(): void {
    this.engines.closeIdle();
  }

  #noteAnswer(engine: Engine): void {
    engine.noteReached();
    if (this.#outageIsLogged) this.#logger?.info("an engine is responding again", { engine: engine.address });
    this.#outageIsLogged = false;
  }

  #noteOutage(error: unknown): void {
    if (!this.#outageIsLogged) this.#logger?.warn("no engine accepted the request; trying again", { error: messageOf(error) });
    this.#outageIsLogged = true;
  }
}

function pause(millis: number, signal: AbortSignal | undefined): Promise<void> {
  let timer: NodeJS.Timeout;
  const over = new Promise<void>((resolve) => (timer = setTimeout(resolve, millis)));
  return unlessAborted(over, signal, () => clearTimeout(timer));
}
