import { create } from "@bufbuild/protobuf";
import { type LimitServicePutRequest, LimitServicePutRequestSchema } from "../gen/heddle/v1/limit_pb.js";
import { checkInteger, checkKeys } from "../values/check.js";
import { type Duration, optionalDuration } from "../values/duration.js";

/**
 * A concurrency or rate limit on a resource. A job's resources are the names in its `uses` option, plus "queue/Q",
 * "kind/K", "key/K" and "tenant/T" for its queue, kind, key and tenant.
 */
export interface Limit {
  /** A resource name, or a prefix followed by "*", such as "smtp/*". Each matching resource is limited separately. */
  match: string;
  /** How many jobs may run at once. Use Infinity to exempt the resource from a limit with a broader `match`. */
  running?: number;
  /** How many jobs may start in any window of length `per`. Use Infinity to exempt the resource from a broader limit. */
  rate?: number;
  /** The time window for `rate`, from one second to 31 days. */
  per?: Duration;
  /** Spreads job starts evenly over the window. */
  smooth?: boolean;
  /** The relative share of worker slots that a key or tenant gets, from 0.01 to 100. */
  weight?: number;
  /** Overwrites the limit even if an operator changed it. Do not set this in calls that run at every startup. */
  overwrite?: boolean;
}

/** Returns the request that puts a limit. The engine checks its rules. */
export function limitRequest(limit: Limit): LimitServicePutRequest {
  checkKeys("limit", limit, ["match", "running", "rate", "per", "smooth", "weight", "overwrite"]);
  const { overwrite, running, rate, per, ...rest } = limit;
  return create(LimitServicePutRequestSchema, {
    overwrite,
    limit: { ...rest, running: countProto("running", running), rate: countProto("rate", rate), per: optionalDuration(per, "per") },
  });
}

// On the wire, 0 means that the number is not set, and -1 that there is no limit.
function countProto(field: string, count: number | undefined): number {
  if (count === undefined) return 0;
  if (count === Infinity) return -1;
  checkInteger(field, count, 1);
  return count;
}
