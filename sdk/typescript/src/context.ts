import type { Client } from "./client/client.js";
import type { Lease } from "./gen/heddle/v1/worker_pb.js";
import type { Group } from "./graph/graph.js";
import type { KindDefinition } from "./jobs/kind-definition.js";
import type { Logger } from "./values/logger.js";
import type { Schema } from "./values/schema.js";
import type { NameIfKnown, Stored } from "./values/stored.js";
import { uuidText } from "./values/uuid.js";

type StepWork<T> = (step: JobStep) => T | PromiseLike<T>;

/** What the handler of a job gets beside its arguments. You can destructure it, functions included. */
export interface JobContext {
  /** The worker's client. To submit other runs, its token needs the role worker+submitter. */
  readonly client: Client;
  readonly runId: string;
  /** The job's number in its run. */
  readonly node: number;
  readonly job: JobInfo;
  /** Aborts when the handler should stop. Its reason is a CancelledError, TimeoutError, ShutdownError or LeaseLostError. */
  readonly signal: AbortSignal;
  /** The job's idempotency key: a UUID that is the same in every attempt. */
  readonly key: string;
  /** Writes to the worker's log. Lines from the level info up are also stored with the job. */
  readonly log: Logger;
  /** Says that the handler is alive, and how far it is. Call it as often as you like: only the newest state is sent. */
  readonly progress: (done: number, total?: number, note?: string) => void;
  /**
   * Does work that must not be repeated, and stores its result. A later attempt gets that result by the name, and skips the work.
   * The result has been through JSON, also the first time. An error is only stored if it comes from `noRetry`.
   */
  readonly step: {
    <T>(name: string, work: StepWork<unknown>, options: { result: Schema<T> }): Promise<T>;
    <T>(name: NameIfKnown<T>, work: StepWork<T>, options?: { result?: Schema<Stored<T>> }): Promise<Stored<T>>;
    <T>(name: string, work: StepWork<T>, options?: { result?: Schema<T> }): Promise<T>;
  };
  /**
   * Adds nodes to the job's batch if and only if this attempt succeeds. `build` runs when the handler has returned. An error in it
   * fails the job permanently, unless it comes from an iterable in `addAll`: that fails only the attempt.
   */
  readonly continueWith: (build: (group: Group) => unknown) => void;
  /** Adds nodes to the job's batch at once. If a later attempt uses the same key, nothing is added again. */
  readonly addNow: (key: string, build: (group: Group) => unknown) => Promise<void>;
  // This is a method, so that a context in a user's test may declare its parameter as a Kind.
  /** Returns the result of the job of this kind in the schedule's last successful run, or undefined until there is one. */
  lastResult<A, R>(this: void, kind: KindDefinition<A, R, never>): Promise<R | undefined>;
}

/** What the work of a job's step gets. */
export interface JobStep {
  /** The step's idempotency key. If the worker dies before the result is stored, the step runs again with the same key. */
  readonly key: string;
  /** The job's signal. */
  readonly signal: AbortSignal;
}

/** Describes the job that a handler runs. */
export interface JobInfo {
  /** The id of the run, a slash, and the job's number. */
  readonly id: string;
  /** That of a flow begins with "flow:". */
  readonly kind: string;
  /** Is empty if the job has none. */
  readonly name: string;
  readonly queue: string;
  /** Counts from 1. After an attempt that was snoozed or given back, the next one has the same number. */
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly priority: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly tags: readonly string[];
  readonly uses: readonly string[];
  readonly createdAt: Date;
  readonly runAt: Date;
  /** If a schedule has started the run: the time for which it did. */
  readonly fireTime: Date | undefined;
}

/** @internal Describes the job of a lease. */
export function jobInfo(lease: Lease): JobInfo {
  const { kind, name, queue, attempt, maxAttempts, priority, uses } = lease;
  const headers = { ...lease.options?.headers };
  const fireTime = headers["heddle-fire-time"];
  return {
    id: `${uuidText(lease.workflowId)}/${lease.node}`, kind, name, queue, attempt, maxAttempts, priority, headers, uses,
    tags: lease.options?.tags.slice() ?? [],
    createdAt: new Date(Number(lease.createdUs) / 1000),
    runAt: new Date(Number(lease.runAtUs) / 1000),
    fireTime: fireTime ? new Date(fireTime) : undefined,
  };
}
