import { create } from "@bufbuild/protobuf";
import { type LimitServicePutRequest, LimitServicePutRequestSchema } from "../gen/heddle/v1/limit_pb.js";
import { checkInteger, checkKeys } from "../values/check.js";
import { type Duration, optionalDuration } from "../values/duration.js";

/** A rule about what jobs use: the names in their `uses`, and "queue/Q", "kind/K", "key/K" and "tenant/T". */
export interface Limit {
  /** A name, or the beginning of names and a star, such as "smtp/*". Each name that matches is counted by itself. */
  match: string;
  /** How many jobs may run at once. Infinity lifts a wider limit. */
  running?: number;
  /** How many jobs may start in any time of the length `per`. Infinity lifts a wider limit. */
  rate?: number;
  /** From a second to 31 days. */
  per?: Duration;
  /** Spreads the starts evenly. */
  smooth?: boolean;
  /** The share of the slots that a key or tenant gets, 0.01 to 100. */
  weight?: number;
  /** Takes effect even if an operator has changed the limit. Leave it out in what a program puts at its start. */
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
