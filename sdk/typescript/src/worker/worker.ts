import type { Client } from "../client/client.js";
import { InvalidError, withLocation } from "../errors.js";
import { type PreviewFilter, previewFlows, type PreviewOptions } from "../preview/preview.js";
import type { PreviewReport } from "../preview/report.js";
import { onAbort } from "../rpc/abort.js";
import { checkKeys, invalid } from "../values/check.js";
import { type WorkerOptions, type WorkerSettings, workerSettings } from "./options.js";
import { Runtime } from "./runtime.js";

/** Returns a worker, which does nothing until you call `run`. It throws an InvalidError if an option is invalid. */
export function createWorker(client: Client, options: WorkerOptions): Worker {
  if (!client?.connection) throw new InvalidError("createWorker: pass the client first, as in createWorker(createClient(), { handlers })");
  return new Worker(client, withLocation("createWorker", () => workerSettings(options, client.logger)));
}

/** Runs jobs and flows. Create one with {@link createWorker}. */
export class Worker {
  readonly #client: Client;
  readonly #settings: WorkerSettings;
  readonly #stopRequest = new AbortController();
  #running: Promise<void> | undefined;

  /** @internal */
  constructor(client: Client, settings: WorkerSettings) {
    this.#client = client;
    this.#settings = settings;
  }

  /**
   * Runs jobs until the process gets SIGTERM or SIGINT, `stop` is called, `signal` aborts, or the worker is drained. It then
   * shuts down gracefully. It keeps running through engine restarts and failovers. It throws if the engines reject the
   * worker, or if a handler is still running at the end of the shutdown.
   */
  async run(options: { signal?: AbortSignal } = {}): Promise<void> {
    checkKeys("options of run", options, ["signal"]);
    if (options instanceof AbortSignal) throw invalid("options of run", options, "must be an object, as in run({ signal })");
    if (this.#running) throw new InvalidError("run was already called; create another worker to run again");
    if (options.signal?.aborted || this.#stopRequest.signal.aborted) return;
    const requestStop = () => this.#stopRequest.abort();
    const stopListening = onAbort(options.signal, requestStop);
    const runtime = new Runtime(this.#client, this.#settings);
    onAbort(this.#stopRequest.signal, () => runtime.requestStop());
    // The listeners stay during the stop, because npm passes on a signal that the terminal has also sent.
    for (const name of this.#settings.signals) process.on(name, requestStop);
    this.#running = runtime.run().finally(() => {
      stopListening();
      for (const name of this.#settings.signals) process.off(name, requestStop);
    });
    return this.#running;
  }

  /**
   * Reports how this worker's flow code would affect the flows that are currently unfinished. It runs no steps and stores
   * nothing, and the worker does not have to be running. The client needs the viewer role, or the operator role if the
   * engine hides payloads.
   */
  preview(filter?: PreviewFilter, options?: PreviewOptions): Promise<PreviewReport> {
    return previewFlows(this.#client, this.#settings.handlers.values(), filter, options);
  }

  /** Stops the worker gracefully, and waits until it has stopped. Shutdown errors are thrown by `run`, not by this method. */
  async stop(): Promise<void> {
    this.#stopRequest.abort();
    await this.#running?.catch(() => {});
  }
}
