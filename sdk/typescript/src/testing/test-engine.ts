import { AsyncLocalStorage } from "node:async_hooks";
import type { Transport } from "@connectrpc/connect";
import { type Client, createClientWith, type SubmitOptions } from "../client/client.js";
import type { Run } from "../client/run.js";
import type { Work } from "../client/submission.js";
import { LeaseLostError, RefusedError, withLocation } from "../errors.js";
import { ProgressService } from "../gen/heddle/v1/progress_pb.js";
import { WorkerService } from "../gen/heddle/v1/worker_pb.js";
import { WorkflowService } from "../gen/heddle/v1/workflow_pb.js";
import type { Handler, Kind } from "../kinds/kind.js";
import { previewFlows } from "../preview/preview.js";
import type { PreviewReport } from "../preview/report.js";
import { invalid } from "../values/check.js";
import { type Duration, toMillis } from "../values/duration.js";
import type { WorkerMiddleware } from "../worker/middleware.js";
import { workerSettings } from "../worker/options.js";
import { Worker } from "../worker/worker.js";
import { Activity } from "./activity.js";
import { watchThrownClasses } from "./error-classes.js";
import { TestFlowChecks } from "./flow-checks.js";
import { checkHandlers, checkOptions, type TestEngineOptions } from "./options.js";
import { type SimProcess, startSim } from "./sim-process.js";

// During these calls, the simulated engine may run jobs.
// They are listed by their requests' names, because another copy of the package has other objects for them.
const drainingRequests = new Set<string>(
  [WorkflowService.method.wait, WorkflowService.method.post, ProgressService.method.published].map(({ input }) => input.typeName),
);

/** Starts a simulated engine and a worker. Close it at the end of the test, or declare it with `await using`. */
export async function testEngine(options: TestEngineOptions = {}): Promise<TestEngine> {
  withLocation("testEngine", () => checkOptions(options));
  const sim = await startSim(options);
  try {
    const engine = new TestEngine(sim, options);
    await engine.release(options.handlers ?? []);
    return engine;
  } catch (error) {
    await sim.stop();
    throw error;
  }
}

/**
 * An in-memory engine with a simulated clock. Jobs run one at a time, and only while the test calls `drain` or `advance`,
 * or waits for a result or a reply. Those calls throw a RefusedError if a kind has no handler, or if a flow gets stuck or
 * breaks a rule for flow code.
 */
export class TestEngine {
  /** A client of this engine, for the code under test. */
  readonly client: Client;
  readonly #sim: SimProcess;
  readonly #options: TestEngineOptions;
  readonly #handlers = new Map<string, Handler>();
  readonly #flowChecks = new TestFlowChecks(this.#handlers);
  readonly #activity = new Activity();
  // Inside a handler, this has the header that tells the engine which job is calling.
  readonly #handlerHeaders = new AsyncLocalStorage<Record<string, string>>();
  readonly #argsByKind = new Map<string, Uint8Array[]>();
  #nowMillis = 0;
  #worker: Worker | undefined;
  #isClosed = false;

  /** @internal */
  constructor(sim: SimProcess, options: TestEngineOptions) {
    this.#sim = sim;
    this.#options = options;
    this.client = createClientWith({ ...options.client, engine: sim.url, token: "", retryFor: 0 }, (transport) => this.#watch(transport));
  }

  /** The time on the engine's clock. */
  get now(): Date {
    return new Date(this.#nowMillis);
  }

  /** Short for `client.submit`. Nothing runs yet. */
  submit<R = void>(work: Work<R>, options?: SubmitOptions): Promise<Run<R>> {
    return this.client.submit(work, options);
  }

  /** Runs jobs until none is due. The clock skips retry delays, but not sleeps and other waits. */
  drain(): Promise<void> {
    return this.#control("drain", {});
  }

  /** Advances the clock, runs the jobs and schedules that become due, and then calls `drain`. */
  async advance(duration: Duration): Promise<void> {
    await this.#control("advance", { millis: toMillis(duration, "advance") });
  }

  /** Returns the arguments of each attempt of a kind, in order. A flow is listed once per start, not once per replay. */
  ran<A, R>(kind: Kind<A, R>): A[] {
    if (!kind?.wireName) throw invalid("ran", kind, "must be a kind declared with job() or flow()");
    return (this.#argsByKind.get(kind.wireName) ?? []).map((args) => kind.readArgs(args));
  }

  /**
   * Simulates a deploy: starts a new worker in which these handlers replace those of the same kinds. Stuck flows become due
   * again.
   */
  async release(handlers: readonly Handler[]): Promise<void> {
    withLocation("release", () => checkHandlers("handlers", handlers));
    if (this.#handlerHeaders.getStore()) throw new RefusedError("release: a handler cannot replace its worker; call this from the test");
    for (const handler of handlers) this.#handlers.set(handler.kind.wireName, handler);
    await this.#activity.track(this.#replaceWorker());
  }

  /** Reports how the current handlers would affect the unfinished flows. It changes nothing. */
  preview(): Promise<PreviewReport> {
    return previewFlows(this.client, this.#handlers.values());
  }

  /** Simulates a worker crash. Await it in a handler or a step: the attempt is lost at that point, and this throws. */
  async crash(): Promise<never> {
    await this.#control("crash", {});
    throw new LeaseLostError("the test simulated a crash");
  }

  /** Stops the worker and the engine. It is safe to call more than once. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#worker?.stop();
    this.#handlerHeaders.disable();
    this.client.close();
    await this.#sim.stop();
  }

  /** Closes the engine at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #replaceWorker(): Promise<void> {
    const { allowStuck, allowUnreached, worker: workerOptions } = this.#options;
    await this.#worker?.stop();
    await this.#control("release", { kinds: [...this.#handlers.keys()], allowStuck, allowUnreached });
    if (this.#handlers.size === 0 || this.#isClosed) return;
    const nameCaller: WorkerMiddleware = {
      attempt: ({ context }, next) => this.#handlerHeaders.run({ "heddle-sim-job": `${context.runId}/${context.node}` }, next),
    };
    const watchErrors: WorkerMiddleware = { attempt: (_, next) => watchThrownClasses(next), step: (_, next) => watchThrownClasses(next) };
    const options = {
      handlers: [...this.#handlers.values()],
      middleware: [nameCaller, ...(workerOptions?.middleware ?? []), watchErrors],
      slots: 10_000, // a handler that waits for another run keeps its slot
      signals: [],
      stopTimeout: 0,
      stopGrace: 0,
      jobLogs: false,
    };
    const settings = withLocation("createWorker", () => workerSettings(options, this.client.logger, this.#flowChecks));
    this.#worker = new Worker(this.client, settings);
    this.#worker.run().catch((error: unknown) => this.client.logger.warn("the test worker stopped with an error", { error }));
  }

  async #control(name: string, request: object): Promise<void> {
    this.#checkOpen();
    await this.#activity.track(this.#thenReadState(this.#sim.control(name, request, this.#handlerHeaders.getStore())));
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new RefusedError("the test engine is closed; await each call before the test ends");
  }

  // Passes on the calls of the client. They need no time limit, since the engine has one for each handler.
  #watch(transport: Transport): Transport {
    return {
      stream: (...args) => this.#activity.track(transport.stream(...args)),
      unary: async (method, signal, timeoutMs, headers, input) => {
        if (method.parent === WorkerService) return transport.unary(method, signal, timeoutMs, headers, input);
        this.#checkOpen();
        const handlerHeaders = this.#handlerHeaders.getStore();
        const send = () => transport.unary(method, signal, 0, handlerHeaders ?? headers, input);
        if (handlerHeaders) return send();
        return this.#activity.repeatWhileBusy(drainingRequests.has(method.input.typeName) ? () => this.#thenReadState(send()) : send);
      },
    };
  }

  // Brings `now` and `ran` up to date after a call, also after one that has failed.
  async #thenReadState<T>(call: Promise<T>): Promise<T> {
    await Promise.allSettled([call]);
    this.#checkOpen();
    const seen = new Map([...this.#argsByKind].map(([kind, args]) => [kind, args.length]));
    const { nowMillis, ran = {} } = await this.#sim.control("state", { seen: Object.fromEntries(seen) });
    this.#nowMillis = Math.max(this.#nowMillis, nowMillis);
    for (const [kind, encoded] of Object.entries(ran)) {
      const decoded = await Promise.all(encoded.map((args) => this.client.codecs.decode(Buffer.from(args ?? "", "base64"))));
      const known = this.#argsByKind.get(kind) ?? [];
      const addedMeanwhile = known.length - (seen.get(kind) ?? 0);
      this.#argsByKind.set(kind, known.concat(decoded.slice(addedMeanwhile)));
    }
    if (!this.#handlerHeaders.getStore()) this.#flowChecks.throwMistakes();
    return call;
  }
}
