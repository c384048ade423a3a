import { InvalidError, withLocation } from "../errors.js";
import { type Decliner, runningFlow, runningJob } from "../scope.js";
import { checkKeys, checkRequiredText } from "../values/check.js";
import { decodeResult, withSchema } from "../values/result.js";
import { checkSchema, readPayload, type Schema, writeValue } from "../values/schema.js";
import { describeSecondTransform } from "../values/second-transform.js";
import type { Uninferred } from "../values/stored.js";
import { warnOnce } from "../values/warnings.js";
import { Job } from "./job.js";
import { jobChecks, type JobOptions, mergeOptions } from "./options.js";
import { hasKeyRules } from "./unique.js";
import { checkVersioned, stripUnknownFields, Versioning } from "./versioning.js";

const flowPrefix = "flow:";

/** The declaration of a kind: its validators, and the default options of its jobs. */
export interface KindOptions<A, R, In = unknown, Out = unknown> extends Omit<JobOptions, "unique"> {
  /** Checks the arguments where a job is made, and again before its handler runs. */
  args?: Schema<A, In>;
  /** Checks the result wherever it is read. */
  result?: Schema<R, Out>;
  /**
   * Makes a worker leave work to newer code if it has a field that its schema lacks, a value that its schema refuses, or a change
   * that is not listed here. Such work waits, and uses no attempt. List the name of each `f.since`, past or present, and each field
   * that you have removed, such as "customer.fax". Use `[]` if there are none.
   *
   * It covers the arguments, the results of steps, and the result where a flow or a handler reads it. Only values with a schema have their
   * fields checked, and a schema must not change its own output. Do not version payloads that you read only in part, such as webhooks.
   */
  versioned?: readonly string[];
}

/**
 * The name, the validators and the defaults of a kind. Whatever `job` or `flow` has returned is one.
 * A and R are the arguments and the result as they arrive, and In is what a caller passes.
 */
export abstract class KindDefinition<A = unknown, R = unknown, In = Uninferred<A>> {
  /** Is stored with every job, so do not change it while some are unfinished. */
  readonly name: string;
  /** The options that its jobs get. */
  readonly defaults: Readonly<JobOptions>;
  /** @internal The kind of its jobs in the engine, such as "flow:trip". */
  readonly wireName: string;
  /** @internal */
  readonly isFlow: boolean;
  /** @internal It is undefined unless the kind is versioned. */
  readonly versioning: Versioning | undefined;
  readonly #args: Schema<A> | undefined;
  readonly #result: Schema<R> | undefined;

  /** @internal */
  constructor(name: string, isFlow: boolean, options: KindOptions<A, R>) {
    checkRequiredText("name", name, isFlow ? 200 - flowPrefix.length : 200);
    if (!isFlow && name.startsWith(flowPrefix)) throw new InvalidError(`only flows begin with "${flowPrefix}"; declare it with flow()`);
    checkKeys("options", options, ["args", "result", "versioned", ...Object.keys(jobChecks)]);
    const { args, result, versioned, ...defaults } = options;
    checkSchema("args", args);
    checkSchema("result", result);
    if (versioned !== undefined) checkVersioned("versioned", versioned);
    this.versioning = versioned && new Versioning(versioned);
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
  job(args: In, options?: JobOptions): Job<R> {
    const what = `arguments of kind "${this.name}"`;
    const settled = writeValue(this.#args, args, what);
    const written = { ...settled, payload: stripUnknownFields(this.versioning, this.#args, settled.payload) };
    this.versioning?.checkTransforms(this.#args, written.payload, what);
    const mistake = describeSecondTransform(this.#args, args, what);
    if (mistake) noteMistake(mistake);
    return new Job(this, written, withLocation(`job of kind "${this.name}"`, () => this.#merge(this.defaults, options)));
  }

  /** @internal */
  get schemas(): { args?: Schema<A>; result?: Schema<R> } {
    return { args: this.#args, result: this.#result };
  }

  /** @internal Returns the arguments in a plain payload. Without a reader, nothing is declined. */
  readArgs(payload: Uint8Array, reader?: Decliner): A {
    if (this.versioning && reader) return this.versioning.readInAttempt(reader, this.#args, payload, "the arguments");
    return readPayload(this.#args, payload, `arguments of kind "${this.name}"`);
  }

  /** @internal Returns the result in a plain payload. */
  readResult(payload: Uint8Array, reader?: Decliner): R {
    const what = `result of kind "${this.name}"`;
    if (this.versioning && reader) return this.versioning.readInAttempt(reader, this.#result, payload, `the ${what}`, decodeResult);
    this.versioning?.checkTransforms(this.#result, payload, what);
    return readPayload(this.#result, payload, what, decodeResult);
  }

  /** @internal Returns what to store for the plain payload of a result. */
  settleResult(payload: Uint8Array): Uint8Array {
    if (!this.#result) return payload;
    return stripUnknownFields(this.versioning, this.#result, withSchema(this.#result, payload, `result of kind "${this.name}"`));
  }

  /** @internal Describes the mistake if a handler returns what the schema of its result has already transformed. */
  describeSecondTransform(value: unknown): string | undefined {
    return describeSecondTransform(this.#result, value, `result of kind "${this.name}"`);
  }

  #merge(base: JobOptions, over: JobOptions | undefined): JobOptions {
    if (this.isFlow && over?.uses?.length) throw new InvalidError("uses: a flow holds nothing while it waits; give it to the flow's jobs");
    return mergeOptions(base, over);
  }
}

function noteMistake(text: string): void {
  const running = runningFlow.getStore() ?? runningJob.getStore();
  if (running) running.noteMistake(text);
  else warnOnce(text);
}
