import type { Client } from "../client/client.js";
import { type Member, readMembers, readOneResult, sourceOfHandler, sourceOfRun } from "../client/results.js";
import type { CallOptions, Run } from "../client/run.js";
import { InvalidError, withLocation } from "../errors.js";
import { Again, type AgainOptions } from "../flow/again.js";
import { type ChildOptions, startChild } from "../flow/children.js";
import { type Flow, roundOf } from "../flow/flow.js";
import type { Future } from "../flow/future.js";
import { mapChildren } from "../flow/map.js";
import { checkBoolean, checkKeys, checkRequiredText, invalid } from "../values/check.js";
import { decodeResult } from "../values/result.js";
import { checkSchema, readPayload, type Schema, writePayload } from "../values/schema.js";
import type { JobContext } from "../worker/context.js";
import type { FlowHandler, JobHandler } from "./handler.js";
import { Job } from "./job.js";
import { jobChecks, type JobOptions, mergeOptions } from "./options.js";
import { hasKeyRules } from "./unique.js";

export { Job };

const flowPrefix = "flow:";

/** The declaration of a kind: its validators, and the default options of its jobs. */
export interface KindOptions<A, R> extends Omit<JobOptions, "unique"> {
  /** Checks the arguments where a job is made, and again before its handler runs. */
  args?: Schema<A>;
  /** Checks the result wherever it is read. */
  result?: Schema<R>;
}

/** The declaration of a kind of flow. `retry`, `timeout` and `heartbeatTimeout` apply to each of its steps. */
export interface FlowKindOptions<A, R> extends Omit<KindOptions<A, R>, "uses"> {
  /** A flow that is past a line is stuck if a release makes a new call there, unless `f.since` guards the change. */
  strict?: boolean;
}

/** Declares a kind of job with the arguments A and the result R. Its handler may be in another program or language. */
export function job<A = void, R = unknown>(name: string, options: KindOptions<A, R> = {}): JobKind<A, R> {
  return withLocation(`kind ${JSON.stringify(name)}`, () => new JobKind(name, false, options));
}

/** Declares a kind of flow: a workflow that is written as one async function, and holds no worker while it waits. */
export function flow<A = void, R = unknown>(name: string, options: FlowKindOptions<A, R> = {}): FlowKind<A, R> {
  return withLocation(`flow ${JSON.stringify(name)}`, () => new FlowKind(name, options));
}

/** What kinds of jobs and kinds of flows have in common. */
export abstract class Kind<A = unknown, R = unknown> {
  /** Is stored with every job, so do not change it while some are unfinished. */
  readonly name: string;
  /** The options that its jobs get. */
  readonly defaults: Readonly<JobOptions>;
  /** @internal The kind of its jobs in the engine, such as "flow:trip". */
  readonly wireName: string;
  /** @internal */
  readonly isFlow: boolean;
  readonly #args: Schema<A> | undefined;
  readonly #result: Schema<R> | undefined;

  /** @internal */
  constructor(name: string, isFlow: boolean, options: KindOptions<A, R>) {
    checkRequiredText("name", name, isFlow ? 200 - flowPrefix.length : 200);
    if (!isFlow && name.startsWith(flowPrefix)) throw new InvalidError(`only flows begin with "${flowPrefix}"; declare it with flow()`);
    checkKeys("options", options, ["args", "result", ...Object.keys(jobChecks)]);
    const { args, result, ...defaults } = options;
    checkSchema("args", args);
    checkSchema("result", result);
    this.name = name;
    this.wireName = isFlow ? flowPrefix + name : name;
    this.isFlow = isFlow;
    this.#args = args;
    this.#result = result;
    this.defaults = this.#merge({}, defaults);
    if (this.defaults.unique || (hasKeyRules(defaults) && !defaults.uniqueByArgs)) {
      throw new InvalidError("all jobs of a kind cannot share one unique key; set uniqueByArgs, or give these options to each job");
    }
  }

  /** Returns a job with these arguments. It throws an InvalidError if they or the options are wrong. */
  job(args: A, options?: JobOptions): Job<R> {
    const payload = writePayload(this.#args, args, `arguments of kind "${this.name}"`);
    return new Job(this, payload, withLocation(`job of kind "${this.name}"`, () => this.#merge(this.defaults, options)));
  }

  /** Submits a job and waits for its result. It throws an OutcomeError unless the job succeeds. An abort does not cancel the job. */
  async call(client: Client, args: A, { signal, ...options }: JobOptions & CallOptions = {}): Promise<R> {
    if (!client?.connection) throw new InvalidError(`call of "${this.name}": pass the client first; inside a flow, use run`);
    const run = await client.submit(this.job(args, options), { signal });
    return run.result({ signal });
  }

  /**
   * In a handler, returns the result of another job of its workflow. The path is looked up in the handler's batch first, and then
   * in the batches around it. It throws a NoResultError unless that job has succeeded.
   */
  async result(context: JobContext, path: string): Promise<R> {
    return this.readResult(await readOneResult(sourceOfHandler(context), path));
  }

  /** In a handler, iterates over the jobs directly inside a batch that have ended, whatever their outcome. */
  results(context: JobContext, path: string): AsyncIterable<Member<A, R>> {
    return readMembers(sourceOfHandler(context), path, this);
  }

  /** Is {@link result} for any run, with a path from its root. The empty path is a job or flow that was submitted alone. */
  async resultOf(run: Run, path = "", options?: CallOptions): Promise<R> {
    return this.readResult(await readOneResult(sourceOfRun(run, options), path));
  }

  /** Is {@link results} for any run. The empty path is the workflow itself. */
  resultsOf(run: Run, path = "", options?: CallOptions): AsyncIterable<Member<A, R>> {
    return readMembers(sourceOfRun(run, options), path, this);
  }

  /** In a flow, runs a child and returns its result. It throws an OutcomeError unless the child succeeds. */
  run(f: Flow, args: A, options?: ChildOptions<R>): Promise<R> {
    return this.start(f, args, options).get();
  }

  /** In a flow, starts a child without waiting for it. The flow ends only after the child has. */
  start(f: Flow, args: A, options?: ChildOptions<R>): Future<R> {
    return startChild(roundOf(f), this, args, options);
  }

  /**
   * In a flow, runs a child for each of up to 10,000 arguments as one call, and waits for all of them. It returns the results
   * in order, or throws the error of the first that has not succeeded. `undo` runs for each that has.
   */
  map(f: Flow, list: Iterable<A>, options?: ChildOptions<R>): Promise<R[]> {
    return mapChildren(roundOf(f), this, list, options);
  }

  /** @internal */
  get schemas(): { args?: Schema<A>; result?: Schema<R> } {
    return { args: this.#args, result: this.#result };
  }

  /** @internal Returns the arguments in a plain payload. */
  readArgs(payload: Uint8Array): A {
    return readPayload(this.#args, payload, `arguments of kind "${this.name}"`);
  }

  /** @internal Returns the result in a plain payload. */
  readResult(payload: Uint8Array): R {
    return readPayload(this.#result, payload, `result of kind "${this.name}"`, decodeResult);
  }

  #merge(base: JobOptions, over: JobOptions | undefined): JobOptions {
    if (this.isFlow && over?.uses?.length) throw new InvalidError("uses: a flow holds nothing while it waits; give it to the flow's jobs");
    return mergeOptions(base, over);
  }
}

/** A kind of job. Declare one with {@link job}. */
export class JobKind<A = unknown, R = unknown> extends Kind<A, R> {
  /** Returns the handler to give to a worker. A job may run more than once, so the function should be safe to repeat. */
  handle(fn: (args: A, context: JobContext) => R | PromiseLike<R>): JobHandler {
    if (typeof fn !== "function") throw invalid(`handler of "${this.name}"`, fn, "must be a function");
    return { type: "job", kind: this as JobKind, fn };
  }

  /** Returns a handler for tests, which succeeds at once with this result. */
  stub(result?: R): JobHandler {
    return this.handle(() => result as R);
  }
}

/** A kind of flow. Declare one with {@link flow}. A flow goes wherever a job goes. */
export class FlowKind<A = unknown, R = unknown> extends Kind<A, R> {
  /** See {@link FlowKindOptions.strict}. */
  readonly strict: boolean;

  /** @internal */
  constructor(name: string, { strict = false, ...options }: FlowKindOptions<A, R>) {
    super(name, true, options);
    checkBoolean("strict", strict);
    this.strict = strict;
  }

  /** Returns the handler to give to a worker. The function runs again from its first line each time the flow wakes. */
  handle(fn: (f: Flow, args: A) => R | Again | PromiseLike<R | Again>): FlowHandler {
    if (typeof fn !== "function") throw invalid(`handler of "${this.name}"`, fn, "must be a function");
    return { type: "flow", kind: this as FlowKind, fn };
  }

  /**
   * Return this from the function to let the flow begin anew with no calls, once its children have ended. Without options, the flow
   * keeps its own. With options, even empty ones, it also takes the defaults that the kind has today.
   */
  again(args: A, options?: AgainOptions): Again {
    return new Again(this.job(args, options), options);
  }

  /** Returns a handler for tests, which succeeds at once with this result. */
  stub(result?: R): FlowHandler {
    return this.handle(() => result as R);
  }
}
