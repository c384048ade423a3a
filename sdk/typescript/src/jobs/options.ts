import { create, type DescField } from "@bufbuild/protobuf";
import { InvalidError } from "../errors.js";
import { type JobOptions as JobOptionsProto, JobOptionsSchema } from "../gen/heddle/v1/common_pb.js";
import {
  checkBoolean, checkFields, checkInteger, checkList, checkName, checkRequiredText, type Checks, checkText, invalid,
} from "../values/check.js";
import { checkJobDuration, type Duration, optionalDuration, timeProto } from "../values/duration.js";
import { mergeRetry, type Retry, retryProto } from "./retry.js";
import { uniqueChecks, type UniqueOptions } from "./unique.js";

export { type Retry, retryProto };

/**
 * Options for a job. An omitted option falls back to the kind's declaration, then to the kind's stored defaults, and then
 * to the engine's default.
 */
export interface JobOptions extends UniqueOptions {
  /** The name of the node in a graph, or of the call in a flow. It must not contain "/". */
  name?: string;
  /** The job's queue. Default "default". You do not have to create queues. */
  queue?: string;
  /** The priority, from 1 (highest) to 4. Defaults to the nearest enclosing batch's priority, then the workflow's, then 2. */
  priority?: number;
  /** The fairness key, such as a customer ID. Within a queue, workers are shared fairly among keys. */
  key?: string;
  /** A fairness level above `key`, for when your customers have customers of their own. */
  tenant?: string;
  /** Up to four limited resources that the job uses, such as "smtp/gmail.com". They are added to those of the kind. */
  uses?: readonly string[];
  /** The earliest start time, on the engine's clock. */
  runAt?: Date;
  /** How long the job waits after it was submitted, or after its parents have finished. */
  delay?: Duration;
  /** The timeout for one attempt. 0 means no limit. Default: no limit. */
  timeout?: Duration;
  /** How long a handler may go without reporting progress. */
  heartbeatTimeout?: Duration;
  /** How long the job may wait in its queue once it is due. */
  waitTimeout?: Duration;
  /** The time limit for all attempts together, measured from when the job first becomes due. */
  deadline?: Duration;
  /** How often and when a failed job runs again. */
  retry?: Retry;
  /** Labels to filter by. They are added to those of the kind. */
  tags?: readonly string[];
  /** String metadata that is passed to the handler. Codecs do not encode it. */
  headers?: Readonly<Record<string, string>>;
  /**
   * Derives the unique key from the kind, the tenant and the argument values, like Go's `UniqueByValues`. Fields that are
   * empty, 0 or false are ignored, so `{ apples: 0 }` is a duplicate of `{ pears: 0 }`. If those are different jobs,
   * set `unique` instead.
   */
  uniqueByArgs?: boolean;
}

/** The check of each option. */
export const jobChecks: Checks<JobOptions> = {
  name: checkName,
  queue: checkText,
  priority: (field, value) => checkInteger(field, value, 1, 4),
  key: checkText,
  tenant: checkText,
  uses: (field, value) => checkList(field, value, 4, checkRequiredText),
  runAt: (field, value) => timeProto(value, field),
  delay: checkJobDuration,
  timeout: checkJobDuration,
  heartbeatTimeout: checkJobDuration,
  waitTimeout: checkJobDuration,
  deadline: checkJobDuration,
  retry: () => {}, // mergeRetry checks it together with the policy of the kind.
  tags: (field, value) => checkList(field, value, 50, checkRequiredText),
  headers: checkHeaders,
  uniqueByArgs: checkBoolean,
  ...uniqueChecks,
};

/** Throws unless a value can be the headers of a job or a message. It quotes no header's value, which may be a secret. */
export function checkHeaders(field: string, headers: unknown): void {
  if (typeof headers !== "object" || headers === null || Symbol.iterator in headers || Object.keys(headers).length > 64) {
    throw new InvalidError(`${field}: must be a plain object with at most 64 keys`);
  }
  for (const [name, value] of Object.entries(headers)) {
    checkRequiredText("header", name);
    if (typeof value !== "string" || Buffer.byteLength(value) > 8192 || value.includes("\0")) {
      throw invalid("header", name, "its value must be a string of at most 8 KiB without zero bytes");
    }
  }
}

/** Checks options, and lays them over others that have been checked. Tags, uses and headers are combined. */
export function mergeOptions(base: JobOptions, over: JobOptions | undefined): JobOptions {
  if (over === undefined) return base;
  checkFields("options", over, jobChecks);
  if (over.unique && over.uniqueByArgs) throw invalid("unique", over.unique, "set unique or uniqueByArgs, not both");
  const isSet = ([, value]: [string, unknown]) => value !== undefined && value !== "";
  const merged: JobOptions = { ...base, ...Object.fromEntries(Object.entries(over).filter(isSet)) };
  if (over.unique) delete merged.uniqueByArgs;
  if (over.retry !== undefined) merged.retry = mergeRetry(base.retry, over.retry);
  if (over.headers) merged.headers = { ...base.headers, ...over.headers };
  for (const field of ["tags", "uses"] as const) {
    if (!over[field]) continue;
    merged[field] = [...new Set([...(base[field] ?? []), ...over[field]])];
    jobChecks[field](field, merged[field]);
  }
  return merged;
}

/**
 * Returns the options that are not fields of JobSpec itself, or undefined if none of them is set.
 * An option travels in this message if the message has a field of the same name.
 */
export function optionsProto(options: JobOptions): JobOptionsProto | undefined {
  let fields: Record<string, unknown> | undefined;
  for (const field of JobOptionsSchema.fields) {
    const value = options[field.localName as keyof JobOptions];
    if (value === undefined) continue;
    fields ??= {};
    fields[field.localName] = valueProto(field, value);
  }
  return fields && create(JobOptionsSchema, fields);
}

// Lists and maps are copied, so that a change of the message does not change the options.
function valueProto(field: DescField, value: unknown): unknown {
  if (field.fieldKind === "list") return [...(value as unknown[])];
  if (field.fieldKind === "map") return { ...(value as object) };
  if (field.message?.name === "Duration") return optionalDuration(value as Duration);
  if (field.message?.name === "RetryPolicy") return retryProto(value as Retry);
  return value;
}
