import { create } from "@bufbuild/protobuf";
import { JobOptionsSchema, type JobSpec, JobSpecSchema } from "../gen/heddle/v1/common_pb.js";
import { shareClasses } from "../values/copies.js";
import { timeProto } from "../values/duration.js";
import { decodeValue } from "../values/json.js";
import { withoutDefaults, type Written } from "../values/schema.js";
import { callerOf } from "../values/warnings.js";
import { argsKey } from "./args-key.js";
import { type AwaitedJob, noteUse, watchForUse } from "./awaited.js";
import { type JobOptions, optionsProto } from "./options.js";
import { hasKeyRules } from "./unique.js";

// What a job needs to know of its kind.
interface KindOfJob<R> {
  readonly name: string;
  readonly wireName: string;
  readonly isFlow: boolean;
  readonly schemas: { args?: unknown };
  readResult(payload: Uint8Array): R;
}

/** A job or a flow with its arguments, ready to be submitted, scheduled or added to a graph. It can be used many times. */
export class Job<R = unknown> {
  /** The name of the job kind. A flow's kind has the prefix "flow:". */
  readonly kind: string;
  /** The job's options, merged with its kind's defaults. */
  readonly options: Readonly<JobOptions>;
  /** @internal The name of its kind, without "flow:". */
  readonly name: string;
  /** @internal */
  readonly isFlow: boolean;
  /** @internal The arguments as plain JSON. */
  readonly args: Uint8Array;
  // This is protected, so that the published declarations still use R.
  protected readonly declaration: KindOfJob<R>;
  readonly #written: Written;
  #awaited: AwaitedJob | undefined;
  #isUsed = false;

  static {
    // oxlint-disable-next-line unicorn/no-thenable -- It has no value, so await returns the job. It only notes the line.
    Object.defineProperty(this.prototype, "then", {
      get: function readThen(this: object): undefined {
        if (!(#awaited in this) || this.#awaited || this.#isUsed) return;
        this.#awaited = { kind: this.kind, caller: callerOf(readThen) };
        watchForUse(this, this.#awaited);
      },
    });
  }

  /** @internal */
  constructor(kind: KindOfJob<R>, written: Written, options: JobOptions) {
    this.kind = kind.wireName;
    this.name = kind.name;
    this.isFlow = kind.isFlow;
    this.args = written.payload;
    this.#written = written;
    this.options = options;
    this.declaration = kind;
  }

  /** The job's unique key, for use with `client.find`: the key computed by `uniqueByArgs`, or else the `unique` option. */
  get uniqueKey(): string | undefined {
    this.#noteUse();
    return this.options.uniqueByArgs ? this.keyOfArgs : this.options.unique;
  }

  /** @internal It comes from the arguments as they were passed, since a random default would make each key another one. */
  get keyOfArgs(): string {
    return argsKey(this.kind, decodeValue(this.#written.given), this.options.tenant);
  }

  /** @internal This is a getter, so that a job which is logged does not show the fields that its schema strips. */
  get written(): Written {
    return this.#written;
  }

  /** @internal It has options that only apply to a job which is submitted on its own. */
  get hasUniqueOptions(): boolean {
    const { unique, uniqueByArgs } = this.options;
    return Boolean(unique || uniqueByArgs) || (hasKeyRules(this.options) && uniqueByArgs !== false);
  }

  /** @internal Returns a new message for the job, with plain arguments. The runs of a schedule must not share one default, such as an id. */
  spec(isScheduled = false): JobSpec {
    this.#noteUse();
    const { queue, priority, key, tenant, uses, runAt } = this.options;
    let options = optionsProto(this.options);
    if (this.declaration.schemas.args) (options ??= create(JobOptionsSchema)).typedArgs = true;
    return create(JobSpecSchema, {
      kind: this.name,
      args: isScheduled ? withoutDefaults(this.#written) : this.args,
      queue,
      priority,
      key,
      tenant,
      uses: uses?.slice(),
      runAt: runAt && timeProto(runAt),
      options,
    });
  }

  /** @internal */
  readResult(payload: Uint8Array): R {
    return this.declaration.readResult(payload);
  }

  #noteUse(): void {
    this.#isUsed = true;
    if (this.#awaited) noteUse(this.#awaited);
  }
}

shareClasses({ Job });
