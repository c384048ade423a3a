import { InvalidError } from "../errors.js";
import type { JobSpec } from "../gen/heddle/v1/common_pb.js";
import type { Job } from "../jobs/job.js";
import { jobChecks, type JobOptions } from "../jobs/options.js";
import { runningFlow } from "../scope.js";
import { checkKeys } from "../values/check.js";
import { shareClasses } from "../values/copies.js";
import { stuck } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { quote } from "./text.js";

const unchangeable = [
  "name", "uses", "runAt", "delay", "waitTimeout", "deadline", "unique", "uniqueByArgs", "uniqueFor", "onConflict", "freeOnFailure",
] as const;
const changeable = Object.keys(jobChecks).filter((option) => !unchangeable.some((fixed) => fixed === option));

/**
 * The options that a flow can change when it continues as new. Its name, start time, `waitTimeout`, `deadline` and
 * unique key apply to all its runs, and cannot change.
 */
export type AgainOptions = Omit<JobOptions, (typeof unchangeable)[number]>;

/** The return value of a kind's `again` method. Return it from the flow function to continue as new. */
export class Again {
  /** @internal */
  readonly args: Uint8Array;
  /** @internal The options that change, if any do. */
  readonly options: JobSpec | undefined;
  readonly #kind: string;

  /** @internal */
  constructor(job: Job, options: AgainOptions | undefined) {
    if (options) checkKeys("the options of again", options, changeable);
    this.#kind = job.kind;
    this.args = job.args;
    this.options = options && { ...job.spec(), args: new Uint8Array() };
    runningFlow.getStore()?.noteAgain();
  }

  /** @internal Refuses to be stored as the result of a step or a job. */
  toJSON(): never {
    throw new InvalidError("JSON cannot hold what again returns; return that from the flow function");
  }

  /** @internal Throws if the flow cannot begin anew in this way. */
  async check(round: Ledger): Promise<void> {
    const { kind } = round.host.lease;
    if (kind !== this.#kind) throw stuck(`${kind} returned again() of ${quote(this.#kind)}; a flow can only continue as new with its own kind`);
    const excess = await round.excessOf(this.args);
    if (excess) throw stuck(`the arguments for again() have ${excess}; store the state elsewhere, and pass a reference`);
  }
}

shareClasses({ Again });
