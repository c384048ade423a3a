// Checks the run or the context that a user has passed to a kind or a signal, and finds the client behind it.
import { InvalidError } from "../errors.js";
import { type Decliner, type RunningHandler, runningHandler, runningJob } from "../scope.js";
import { invalid } from "../values/check.js";
import { Client } from "./client.js";
import type { ResultSource } from "./results.js";
import { type CallOptions, Run } from "./run.js";

/** Returns the client of what the user has passed as a run. */
export function clientOf(run: Run): Client {
  if (run instanceof Run && run.client instanceof Client) return run.client;
  throw invalid("run", run, "must be a run; await client.submit, or use client.run(id)");
}

/** Returns the source for a running handler. */
export function sourceOfHandler(context: ResultSource & RunningHandler): ResultSource {
  if (!context?.runId) throw new InvalidError("pass the handler's context as the first argument; to read from a run, use resultOf or resultsOf");
  const { client, runId, node, signal } = context;
  return { client, runId, node, signal, handler: context.isActive === undefined ? runningHandler() : context };
}

/** Returns the attempt that reads a result: that of a handler's context, or else the running one. Outside a worker, there is none. */
export function readerOf(context?: object): Decliner | undefined {
  const reader = context ?? runningJob.getStore();
  return reader && "decline" in reader ? (reader as Decliner) : undefined;
}

/** Returns the source for the root of a run. */
export function sourceOfRun(run: Run, options: CallOptions | undefined): ResultSource {
  return { client: clientOf(run), runId: run.id, node: 0, signal: options?.signal, handler: runningHandler() };
}
