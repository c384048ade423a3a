import { create } from "@bufbuild/protobuf";
import { Backoff, type RetryPolicy, RetryPolicySchema } from "../gen/heddle/v1/common_pb.js";
import { checkFields, checkInteger, checkList, checkNumber, type Checks, choose, invalid } from "../values/check.js";
import { checkJobDuration, type Duration, durationProto, optionalDuration, toMillis } from "../values/duration.js";

/**
 * A retry policy. Omitted fields fall back to the kind's policy, and then to the default: 10 attempts, with a backoff of
 * attempt^4 + 15 seconds.
 */
export interface Retry {
  /** The total number of attempts, 1 to 1,000. */
  attempts?: number;
  /** How the delays grow. Default "polynomial", or "list" with `delays`. */
  backoff?: "exponential" | "fixed" | "polynomial" | "list";
  /** The first delay of "exponential" backoff, or every delay of "fixed" backoff. Requires one of these two. Default one second. */
  initial?: Duration;
  /** The multiplier for "exponential" backoff. Default 2. */
  factor?: number;
  /** The longest delay. Default one day. */
  max?: Duration;
  /** An explicit list of retry delays. The last one repeats. */
  delays?: readonly Duration[];
  /** The fraction by which delays vary at random, 0 to 1. Default 0.2. */
  jitter?: number;
}

const backoffs = { exponential: Backoff.EXPONENTIAL, fixed: Backoff.FIXED, polynomial: Backoff.POLYNOMIAL, list: Backoff.LIST };

// The fields that only some backoffs use.
const backoffsByField = new Map<keyof Retry, Retry["backoff"][]>([
  ["initial", ["exponential", "fixed"]],
  ["factor", ["exponential"]],
  ["delays", ["list"]],
]);

const checks: Checks<Retry> = {
  attempts: (field, value) => checkInteger(field, value, 1, 1000),
  backoff: (field, value) => choose(field, value, backoffs),
  initial: checkJobDuration,
  factor: (field, value) => checkNumber(field, value, 1, 1000),
  max: checkJobDuration,
  delays: (field, value) => checkList(field, value, 100, checkJobDuration),
  jitter: (field, value) => checkNumber(field, value, 0, 1),
};

/** Checks a policy, and lays it over another. Of that, it drops the fields that the new backoff does not use. */
export function mergeRetry(base: Retry | undefined, over: Retry): Retry {
  checkFields("retry", over, checks, "retry.");
  const merged: Retry = { ...base, ...Object.fromEntries(Object.entries(over).filter(([, value]) => value !== undefined)) };
  if (over.delays && !over.backoff) merged.backoff = "list";
  for (const [field, users] of backoffsByField) {
    if (users.includes(merged.backoff)) continue;
    if (over[field] !== undefined) throw invalid(`retry.${field}`, over[field], `needs the backoff ${users.join(" or ")}; set retry.backoff`);
    delete merged[field];
  }
  if (merged.backoff === "list" && !merged.delays?.length) throw invalid("retry.delays", merged.delays, "must list at least one delay");
  return merged;
}

/** Returns a policy as it is sent. */
export function retryProto(retry: Retry): RetryPolicy {
  return create(RetryPolicySchema, {
    attempts: retry.attempts,
    backoff: retry.backoff && backoffs[retry.backoff],
    initial: optionalDuration(retry.initial),
    factor: retry.factor,
    max: optionalDuration(retry.max),
    delays: retry.delays?.map((delay) => durationProto(toMillis(delay))),
    jitter: retry.jitter,
  });
}
