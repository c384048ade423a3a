import type { Flow } from "../flow/flow.js";
import type { JobContext } from "../worker/context.js";
import type { FlowKind, JobKind } from "./kind.js";

/** A kind with the function that runs it. The `handle` of a kind returns one, and `createWorker` takes them. */
export type Handler = JobHandler | FlowHandler;

/** The handler of a kind of job. */
export interface JobHandler {
  readonly type: "job";
  readonly kind: JobKind<unknown, unknown>;
  /** @internal It takes what `kind.readArgs` returns. */
  fn(args: unknown, context: JobContext): unknown;
}

/** The function of a kind of flow. */
export interface FlowHandler {
  readonly type: "flow";
  readonly kind: FlowKind<unknown, unknown>;
  /** @internal It takes what `kind.readArgs` returns. */
  fn(f: Flow, args: unknown): unknown;
}
