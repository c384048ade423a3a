import type { Client } from "../client/client.js";
import { type Member, type MemberWithPath, readMembers, readMembersOfKind, readOneResult } from "../client/results.js";
import type { CallOptions, Run } from "../client/run.js";
import { readerOf, sourceOfHandler, sourceOfRun } from "../client/sources.js";
import type { JobContext } from "../context.js";
import { InvalidError, withLocation } from "../errors.js";
import { Again, type AgainOptions } from "../flow/again.js";
import { carryOver } from "../flow/carry-over.js";
import { type ChildOptions, startChild } from "../flow/children.js";
import { type Flow, roundOf } from "../flow/flow.js";
import type { Future } from "../flow/future.js";
import { mapChildren, type MapOptions } from "../flow/map.js";
import { KindDefinition, type KindOptions } from "../jobs/kind-definition.js";
import type { JobOptions } from "../jobs/options.js";
import { runningFlow, runningJob } from "../scope.js";
import { checkBoolean, invalid } from "../values/check.js";
import type { Schema } from "../values/schema.js";
import type { Accepted, NameIfKnown, Storable, Stored, Uninferred } from "../values/stored.js";
import { callerOf, describeCaller, warnOnce } from "../values/warnings.js";

/** The declaration of a kind of flow. `retry`, `timeout` and `heartbeatTimeout` apply to each of its steps. */
export interface FlowKindOptions<A, R, In = unknown, Out = unknown> extends Omit<KindOptions<A, R, In, Out>, "uses"> {
  /** A flow that is past a line is stuck if a release makes a new call there, unless `f.since` guards the change. `versioned` includes this. */
  strict?: boolean;
}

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

/** Declares a kind of job with the arguments A and the result R. Its handler may be in another program or language. */
export function job<A = void, R = unknown>(
  name: NameIfKnown<A> & NameIfKnown<R>, options?: KindOptions<A, R> & { args?: undefined; result?: undefined },
): JobKind<Stored<A>, Stored<R>, Storable<A>, Storable<R, unknown>>;
/** With a schema for the arguments, a caller passes its input, and the handler gets its output. */
export function job<A = void, R = unknown, In = unknown>(
  name: NameIfKnown<R>, options: KindOptions<A, R, In> & { args: Schema<unknown>; result?: undefined },
): JobKind<A, Stored<R>, Accepted<A, In>, Storable<R, unknown>>;
/** With a schema for the result, the handler returns its input, and a caller gets its output. */
export function job<A = void, R = unknown, Out = unknown>(
  name: NameIfKnown<A>, options: KindOptions<A, R, unknown, Out> & { args?: undefined; result: Schema<unknown> },
): JobKind<Stored<A>, R, Storable<A>, Accepted<R, Out>>;
/** With both schemas, whoever writes a value passes the input, and whoever reads it gets the output. */
export function job<A = void, R = unknown, In = unknown, Out = unknown>(
  name: string, options?: KindOptions<A, R, In, Out>,
): JobKind<A, R, Accepted<A, In>, Accepted<R, Out>>;
export function job(name: string, options: KindOptions<unknown, unknown> = {}): JobKind {
  return withLocation(`kind ${JSON.stringify(name)}`, () => new JobKind(name, false, options));
}

/** Declares a kind of flow: a workflow that is written as one async function, and holds no worker while it waits. */
export function flow<A = void, R = unknown>(
  name: NameIfKnown<A> & NameIfKnown<R>, options?: FlowKindOptions<A, R> & { args?: undefined; result?: undefined },
): FlowKind<Stored<A>, Stored<R>, Storable<A>, Storable<R, unknown>>;
/** With a schema for the arguments, a caller passes its input, and the handler gets its output. */
export function flow<A = void, R = unknown, In = unknown>(
  name: NameIfKnown<R>, options: FlowKindOptions<A, R, In> & { args: Schema<unknown>; result?: undefined },
): FlowKind<A, Stored<R>, Accepted<A, In>, Storable<R, unknown>>;
/** With a schema for the result, the handler returns its input, and a caller gets its output. */
export function flow<A = void, R = unknown, Out = unknown>(
  name: NameIfKnown<A>, options: FlowKindOptions<A, R, unknown, Out> & { args?: undefined; result: Schema<unknown> },
): FlowKind<Stored<A>, R, Storable<A>, Accepted<R, Out>>;
/** With both schemas, whoever writes a value passes the input, and whoever reads it gets the output. */
export function flow<A = void, R = unknown, In = unknown, Out = unknown>(
  name: string, options?: FlowKindOptions<A, R, In, Out>,
): FlowKind<A, R, Accepted<A, In>, Accepted<R, Out>>;
export function flow(name: string, options: FlowKindOptions<unknown, unknown> = {}): FlowKind {
  return withLocation(`flow ${JSON.stringify(name)}`, () => new FlowKind(name, options));
}

/** What kinds of jobs and kinds of flows have in common. */
export abstract class Kind<A = unknown, R = unknown, In = Uninferred<A>> extends KindDefinition<A, R, In> {
  /** Submits a job and waits for its result. It throws an OutcomeError unless the job succeeds. An abort does not cancel the job. */
  async call(client: Client, args: In, { signal, ...options }: JobOptions & CallOptions = {}): Promise<R> {
    if (!client?.connection) throw new InvalidError(`call of "${this.name}": pass the client first; inside a flow, use run`);
    const run = await client.submit(this.job(args, options), { signal });
    return run.result({ signal });
  }

  /**
   * In a handler, returns the result of another job of its workflow. The path is looked up in the handler's batch first, and then
   * in the batches around it. It throws a NoResultError unless that job has succeeded.
   */
  async result(context: JobContext, path: string): Promise<R> {
    return this.readResult(await readOneResult(sourceOfHandler(context), path), readerOf(context));
  }

  /**
   * In a handler, iterates over the jobs of this kind that have ended in a batch or in its inner batches, whatever their outcome.
   * It omits producers, replaced jobs and the calls of flows. It throws a NoResultError at a job whose result was lost.
   */
  allResults(context: JobContext, path: string): AsyncIterable<MemberWithPath<A, R>> {
    return readMembersOfKind(sourceOfHandler(context), path, this, readerOf(context));
  }

  /**
   * In a handler, iterates over the jobs directly inside a batch that have ended, whatever their kind and outcome, except producers.
   * It logs a warning once if it meets other kinds or inner batches. Prefer {@link allResults}.
   */
  results(context: JobContext, path: string): AsyncIterable<Member<A, R>> {
    return readMembers(sourceOfHandler(context), path, this, readerOf(context));
  }

  /** Is {@link result} for any run, with a path from its root. The empty path is a job or flow that was submitted alone. */
  async resultOf(run: Run, path = "", options?: CallOptions): Promise<R> {
    return this.readResult(await readOneResult(sourceOfRun(run, options), path), readerOf());
  }

  /** Is {@link allResults} for any run. The empty path is the workflow itself. */
  allResultsOf(run: Run, path = "", options?: CallOptions): AsyncIterable<MemberWithPath<A, R>> {
    return readMembersOfKind(sourceOfRun(run, options), path, this, readerOf());
  }

  /** Is {@link results} for any run. The empty path is the workflow itself. */
  resultsOf(run: Run, path = "", options?: CallOptions): AsyncIterable<Member<A, R>> {
    return readMembers(sourceOfRun(run, options), path, this, readerOf());
  }

  /** In a flow, runs a child and returns its result. It throws an OutcomeError unless the child succeeds. */
  run(f: Flow, args: In, options?: ChildOptions<R>): Promise<R> {
    return this.start(f, args, options).get();
  }

  /** In a flow, starts a child without waiting for it. The flow ends only after the child has. */
  start(f: Flow, args: In, options?: ChildOptions<R>): Future<R> {
    return startChild(roundOf(f), this, args, options);
  }

  /**
   * In a flow, runs a child for each of up to 10,000 arguments as one call, and waits for all of them. It returns the results
   * in order, or throws the error of the first child that has not succeeded. A skipped child counts only if no other has failed
   * or was cancelled. `undo` runs for each child that has succeeded.
   */
  map(f: Flow, list: Iterable<In>, options?: MapOptions<R>): Promise<R[]> {
    return mapChildren(roundOf(f), this, list, options);
  }
}

/** A kind of job. Declare one with {@link job}. Out is what its handler returns. */
export class JobKind<A = unknown, R = unknown, In = Uninferred<A>, Out = Uninferred<R>> extends Kind<A, R, In> {
  /** Returns the handler to give to a worker. A job may run more than once, so the function should be safe to repeat. */
  handle(fn: (args: A, context: JobContext) => Out | PromiseLike<Out>): JobHandler {
    if (typeof fn !== "function") throw invalid(`handler of "${this.name}"`, fn, "must be a function");
    return { type: "job", kind: this as JobKind, fn };
  }

  /** Returns a handler for tests, which succeeds at once with this result. */
  stub(result?: Out): JobHandler {
    return this.handle(() => result as Out);
  }
}

/** A kind of flow. Declare one with {@link flow}. A flow goes wherever a job goes. */
export class FlowKind<A = unknown, R = unknown, In = Uninferred<A>, Out = Uninferred<R>> extends Kind<A, R, In> {
  /** See {@link FlowKindOptions.strict}. */
  readonly strict: boolean;

  /** @internal */
  constructor(name: string, { strict = false, ...options }: FlowKindOptions<A, R>) {
    super(name, true, options);
    checkBoolean("strict", strict);
    this.strict = strict || this.versioning !== undefined;
  }

  /** Returns the handler to give to a worker. The function runs again from its first line each time the flow wakes. */
  handle(fn: (f: Flow, args: A) => Out | Again | PromiseLike<Out | Again>): FlowHandler {
    if (typeof fn !== "function") throw invalid(`handler of "${this.name}"`, fn, "must be a function");
    return { type: "flow", kind: this as FlowKind, fn };
  }

  /**
   * Return this from the function to let the flow begin anew with no calls, once its children have ended. Without options, the flow
   * keeps its own. With options, even empty ones, it also takes the defaults that the kind has today.
   * What the function passes on from its own arguments is not transformed by the schema again.
   */
  again(args: In | A, options?: AgainOptions): Again {
    const driver = runningFlow.getStore();
    const write = () => {
      const schema = this.schemas.args;
      const { input, doubtful } = schema && driver ? carryOver(schema, driver.storedArgs, args) : { input: args, doubtful: [] };
      return { next: this.job(input as In, options), doubtful };
    };
    // A default that the schema draws here is stored once, so it is no mistake of the function.
    const { next, doubtful } = driver ? driver.apartFromUsersCode(write) : write();
    for (const field of doubtful) {
      const place = `again of "${this.name}" ${describeCaller(callerOf(this.again))}`;
      const doubt = `${place}: the schema will transform the new value of ${field}; if it comes from the old one, that happens twice`;
      warnOnce(doubt, runningJob.getStore()?.log); // The value may well be a new input, so this fails no test.
    }
    return new Again(next, options);
  }

  /** Returns a handler for tests, which succeeds at once with this result. */
  stub(result?: Out): FlowHandler {
    return this.handle(() => result as Out);
  }
}
