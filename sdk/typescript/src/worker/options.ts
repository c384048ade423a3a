import { constants, hostname } from "node:os";
import { InvalidError } from "../errors.js";
import type { FlowChecks } from "../flow/host.js";
import { canWatchPromises } from "../flow/watch.js";
import type { Handler } from "../kinds/kind.js";
import { checkBoolean, checkFields, checkInteger, checkList, checkRequiredText, type Checks, invalid } from "../values/check.js";
import { type Duration, toMillis } from "../values/duration.js";
import { adaptPino, checkLogger, type Logger } from "../values/logger.js";
import { guardedLogger } from "./logs.js";
import type { WorkerMiddleware } from "./middleware.js";

/** Options for `createWorker`. */
export interface WorkerOptions {
  /** The handlers, as returned by each kind's `handle` method. The worker receives only jobs of these kinds. */
  handlers: readonly Handler[];
  /**
   * The queues to serve. A list is in strict priority order: a queue gets only the slots that earlier queues leave free.
   * With weights, as in `{ images: 3, default: 1 }`, the queues share the slots proportionally. Default: the queue
   * "default".
   */
  queues?: readonly string[] | Readonly<Record<string, number>>;
  /**
   * The worker's concurrency. Each running job occupies a slot, and so does each flow that is running steps. Other flow code
   * needs no slot, unless `slots` is 1. Default 100, which suits I/O-bound handlers. For CPU-bound handlers on the main
   * thread, use 1.
   */
  slots?: number;
  /** The worker's name on the admin page. Default: the host name and the process ID. */
  name?: string;
  /** How long handlers may continue once the worker is stopping. Default 15 seconds. */
  stopTimeout?: Duration;
  /** How long handlers may take to return after `stopTimeout` expires and their signals abort. Default 3 seconds. */
  stopGrace?: Duration;
  /** The process signals that stop the worker. Default: SIGTERM and SIGINT. */
  signals?: readonly `SIG${string}`[];
  /** Middleware for attempts and steps. The first in the list is the outermost. */
  middleware?: readonly WorkerMiddleware[];
  /** The logger for the worker and its handlers. Default: the client's. */
  logger?: Logger;
  /** If false, handler logs are not sent to the engine. By default, the engine stores them with the job. */
  jobLogs?: boolean;
}

/** Checked options with their defaults. */
export type WorkerSettings = ReturnType<typeof workerSettings>;

const checks: Checks<WorkerOptions> = {
  handlers: (field, value) => checkList(field, value, 10_000, checkHandler),
  queues: checkQueues,
  slots: (field, value) => checkInteger(field, value, 1, 100_000),
  name: checkRequiredText,
  stopTimeout: (field, value) => toMillis(value, field),
  stopGrace: (field, value) => toMillis(value, field),
  signals: (field, value) => checkList(field, value, 100, checkSignal),
  middleware: (field, value) => checkList(field, value, 100, checkMiddleware),
  logger: checkLogger,
  jobLogs: checkBoolean,
};

/** Checks the options, and fills in the defaults. */
export function workerSettings(options: WorkerOptions, clientLogger: Logger, flowChecks?: FlowChecks) {
  checkFields("options", options, checks);
  const handlers = new Map<string, Handler>();
  for (const handler of options.handlers ?? []) {
    if (handlers.has(handler.kind.wireName)) throw new InvalidError(`handlers: kind "${handler.kind.wireName}" has two handlers; keep one`);
    handlers.set(handler.kind.wireName, handler);
  }
  if (handlers.size === 0) throw new InvalidError("handlers: the list is empty; add at least one, such as Kind.handle(fn)");
  checkRuntimeRunsFlows([...handlers.values()]);
  const { queues = ["default"] } = options;
  const weights: [string, number][] = Array.isArray(queues) ? queues.map((queue) => [queue, 0]) : Object.entries(queues);
  return {
    handlers,
    kinds: [...handlers.keys()],
    queues: weights.map(([queue, weight]) => ({ queue, weight })),
    slots: options.slots ?? 100,
    name: options.name ?? `${hostname()}:${process.pid}`,
    stopTimeoutMs: toMillis(options.stopTimeout ?? "15s"),
    stopGraceMs: toMillis(options.stopGrace ?? "3s"),
    signals: options.signals ?? ["SIGTERM", "SIGINT"],
    middleware: options.middleware ?? [],
    logger: guardedLogger(adaptPino(options.logger ?? clientLogger)),
    jobLogs: options.jobLogs ?? true,
    flowChecks,
  };
}

// Without the hook, a branch that fails before it is awaited would end the process, and then each worker that gets the flow.
function checkRuntimeRunsFlows(handlers: Handler[]): void {
  const flow = handlers.find((handler) => handler.type === "flow");
  if (!flow || canWatchPromises()) return;
  const runtime = process.versions.bun ? "Bun" : "this runtime";
  const cure = "run flow workers on Node; jobs and clients work here";
  throw new InvalidError(`handlers: the flow "${flow.kind.name}" cannot run on ${runtime}, which lacks v8.promiseHooks; ${cure}`);
}

function hasMethod(value: unknown, name: string): boolean {
  return typeof Object(value)[name] === "function";
}

/** Throws an InvalidError unless the value is a handler. */
export function checkHandler(field: string, value: unknown): void {
  if (!hasMethod(value, "fn")) throw invalid(field, value, "must be a handler returned by Kind.handle(fn)");
}

function checkMiddleware(field: string, value: unknown): void {
  const methods = ["attempt", "step", "headers"];
  if (!methods.some((name) => hasMethod(value, name))) throw invalid(field, value, `must have one of the methods ${methods.join(", ")}`);
}

function checkSignal(field: string, value: unknown): void {
  const canBeCaught = Object.hasOwn(constants.signals, String(value)) && value !== "SIGKILL" && value !== "SIGSTOP";
  if (!canBeCaught) throw invalid(field, value, 'must be a signal that a process can catch, such as "SIGTERM"');
}

function checkQueues(field: string, value: unknown): void {
  if (typeof value !== "object" || value === null) throw invalid(field, value, 'must be a list such as ["default"], or weights');
  const names: unknown[] = Array.isArray(value) ? value : Object.keys(value);
  checkList(field, names, 1000, checkRequiredText);
  if (names.length === 0) throw new InvalidError(`${field}: the list is empty; name at least one, such as "default"`);
  const repeated = names.find((name, i) => names.indexOf(name) < i);
  if (repeated) throw invalid(field, repeated, "is listed twice");
  if (!Array.isArray(value)) for (const [name, weight] of Object.entries(value)) checkInteger(`${field}.${name}`, weight, 1, 1_000_000);
}
