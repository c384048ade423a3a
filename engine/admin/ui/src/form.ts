// What forms have in common: durations, times and names as people write them.
import type { Faults } from "./errtext.ts";
import { durationMillis } from "./format.ts";
import { clockIn, instantIn, shownZone } from "./zone.ts";

const units = [["d", 86_400], ["h", 3600], ["m", 60], ["s", 1]] as const;

/** Seconds of "1h30m"; 0 for nothing, undefined for what is no duration. */
export function parseSeconds(text: string): number | undefined {
  const t = text.replace(/\s/g, "");
  if (!/^(\d+d)?(\d+h)?(\d+m)?(\d+(\.\d{1,6})?s)?$/.test(t)) return undefined;
  return units.reduce((sum, [unit, size]) => sum + size * Number(new RegExp(`([\\d.]+)${unit}`).exec(t)?.[1] ?? 0), 0);
}

/** A duration of the API from what a person writes, undefined for nothing. */
export function secondsOf(text: string, field: string, faults: Faults): string | undefined {
  const seconds = parseSeconds(text);
  if (seconds === undefined || seconds > 1e9) faults[field] = `"${text}" is not a duration such as 90s, 15m or 1h30m`;
  return seconds ? `${Number(seconds.toFixed(6))}s` : undefined;
}

/** A duration of the API as a person writes it: "1h 30m". */
export function spanText(d: string | undefined): string {
  let left = (durationMillis(d) ?? 0) / 1000;
  const parts: string[] = [];
  for (const [unit, size] of units) {
    const n = size === 1 ? Number(left.toFixed(6)) : Math.floor(left / size);
    left -= n * size;
    if (n > 0) parts.push(`${n}${unit}`);
  }
  return parts.join(" ");
}

/** The value of a time field that is filled in only partly. Browsers report such a field as empty. */
export const INCOMPLETE_TIME = "incomplete";

/** The value of a time field that shows an instant in a time zone. */
export function timeText(zone: string | undefined, ms: number | undefined): string {
  if (ms === undefined) return "";
  const { day, time } = clockIn(zone, ms);
  return `${day}T${time}`;
}

/** A timestamp of the API from the value of a time field, undefined for nothing. */
export function timestampOf(zone: string | undefined, text: string, field: string, faults: Faults): string | undefined {
  if (text === "") return undefined;
  const ms = /^\d{4}-/.test(text) ? instantIn(zone, text) : undefined;
  if (ms === undefined) faults[field] = "Enter both a valid date and a time, or clear the field";
  else if (!timeText(zone, ms).startsWith(text.slice(0, 16))) faults[field] = `A clock change in ${shownZone(zone)} skips this time`;
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

/** A name without the spaces that were typed or pasted around it. One that was there already may have some. */
export function trimIfEdited(text: string, was: string | undefined): string {
  return text === was ? text : text.trim();
}
