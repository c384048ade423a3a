import { type Duration as DurationProto, type Timestamp, timestampFromDate } from "@bufbuild/protobuf/wkt";
import { invalid } from "./check.js";

type Unit = "ms" | "s" | "m" | "h" | "d" | "w";

/** A length of time: a number of milliseconds, or a string such as "500ms", "30s", "1h30m", "3d" or "2w". A day has 24 hours. */
export type Duration = number | `${number}${Unit}` | `${number}${Unit}${number}${string}${Unit}`;

const unitMillis: Record<Unit, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };
const part = /(\d+(?:\.\d+)?)(ms|s|m|h|d|w) ?/gy;

/** A hundred years, which engines take as "for ever". */
export const foreverMs = 36_500 * unitMillis.d;

/** Returns a duration in milliseconds. `field` names it in the error for anything that is not a duration. */
export function toMillis(duration: unknown, field = "duration"): number {
  const millis = typeof duration === "string" ? parseDuration(duration) : duration;
  if (typeof millis !== "number" || Number.isNaN(millis)) {
    throw invalid(field, duration, 'must be a number of milliseconds, or a string such as "30s", "1h30m" or "3d"');
  }
  if (millis < 0 || millis > foreverMs) throw invalid(field, duration, "must not be negative, or longer than 100 years");
  return millis;
}

function parseDuration(text: string): number {
  let millis = 0;
  let length = 0;
  for (const [whole, amount, unit] of text.matchAll(part)) {
    millis += Number(amount) * unitMillis[unit as Unit];
    length += whole.length;
  }
  return length > 0 && length === text.length ? millis : NaN;
}

/** Returns milliseconds as they are sent, rounded to microseconds. */
export function durationProto(millis: number): DurationProto {
  const micros = Math.round(millis * 1000);
  return { $typeName: "google.protobuf.Duration", seconds: BigInt(Math.trunc(micros / 1e6)), nanos: (micros % 1e6) * 1000 };
}

/** Returns an option as it is sent, or undefined if it is left out. */
export function optionalDuration(duration: Duration | undefined, field?: string): DurationProto | undefined {
  return duration === undefined ? undefined : durationProto(toMillis(duration, field));
}

/** Throws unless a value is a duration that the options of a job may have. */
export function checkJobDuration(field: string, value: unknown): void {
  if (toMillis(value, field) > foreverMs / 10) throw invalid(field, value, "must not be longer than 10 years");
}

/** Returns the milliseconds of a duration in a message, or 0 if it is not set. */
export function millisOf(duration: DurationProto | undefined): number {
  return duration ? Number(duration.seconds) * 1000 + duration.nanos / 1e6 : 0;
}

/** Returns a time as it is sent. `field` names it in the error for anything that is not a usable Date. */
export function timeProto(time: unknown, field = "time"): Timestamp {
  if (time instanceof Date && time.getTime() >= 0 && time.getUTCFullYear() <= 9999) return timestampFromDate(time);
  throw invalid(field, time, "must be a Date from 1970 to 9999");
}
