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
  /** Validates the arguments when a job is created, and again before its handler runs. */
  args?: Schema<A, In>;
  /** Validates the result whenever it is read. */
  result?: Schema<R, Out>;
  /**
   * Makes rolling deploys safe. A worker declines work that contains a field that its schema does not declare, a value that
   * fails validation, or a flow change that is not listed here. Declined work waits for a worker with newer code, and does
   * not use up an attempt.
   *
   * List the name of every `f.since` change, past or present, and every field that you removed, such as "customer.fax". Use
   * `[]` if there are none.
   *
   * The check covers the arguments, step results, and the result when a flow or a handler reads it. Fields are checked only
   * in values that have a schema, and applying a schema to its own output must not change the value. Do not use this option
   * for payloads that you read only in part, such as webhooks.
   */
  versioned?: readonly string[];
}

/**
 * A kind's name, validators and defaults. This is the base class of the values that `job` and `flow` return. A and R are
 * the argument and result types after decoding, and In is the type that a caller passes.
 */
export abstract class KindDefinition<A = unknown, R = unknown, In = Uninferred<A>> {
  /** The kind's name. It is stored with every job, so do not change it while jobs of this kind are unfinished. */
  readonly name: string;
  /** The default options for jobs of this kind. */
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
    if (!isFlow && name.startsWith(flowPrefix)) throw new InvalidError(`the prefix "${flowPrefix}" is reserved; declare flows with flow()`);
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
      throw new InvalidError("the jobs of a kind cannot all share one unique key; set uniqueByArgs, or set the unique options on each job");
    }
  }

  /** Returns a job with these arguments. It throws an InvalidError if the arguments or options are invalid. */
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
    if (this.isFlow && over?.uses?.length) throw new InvalidError("uses: a flow cannot hold resources, because limits apply only to jobs; set uses on its child jobs");
    return mergeOptions(base, over);
  }
}

function noteMistake(text: string): void {
  const running = runningFlow.getStore() ?? runningJob.getStore();
  if (running) running.noteMistake(text);
  else warnOnce(text);
}
