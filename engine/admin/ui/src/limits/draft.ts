// A limit as a person writes it into the form, where every field is text.
import type { Faults } from "../errtext.ts";
import { duration, durationMillis, number } from "../format.ts";
import type { Limit } from "../gen/api.ts";
import { secondsOf, spanText } from "../form.ts";

export interface Draft {
  match: string;
  running: string;
  rate: string;
  per: string;
  smooth: boolean;
  weight: string;
}

const ANY = "unlimited";

export function draftOf(l: Limit): Draft {
  const jobs = (n: number | undefined): string => (!n ? "" : n < 0 ? ANY : String(n));
  return {
    match: l.match ?? "", running: jobs(l.running), rate: jobs(l.rate), per: spanText(l.per), smooth: l.smooth ?? false,
    weight: l.weight ? String(l.weight) : "",
  };
}

/** The limit of a draft, or what of it cannot be understood. */
export function limitOf(d: Draft): { limit: Limit; faults: Faults } {
  const faults: Faults = {};
  const jobs = (field: "running" | "rate"): number => {
    const text = d[field].trim();
    if (text === "") return 0;
    if (text === ANY) return -1;
    const n = Number(text);
    if (!/^\d+$/.test(text) || n < 1 || n > 2 ** 31 - 1) faults[field] = `"${text}" is not ${ANY} or a positive integer`;
    return n;
  };
  const weight = Number(d.weight);
  if (d.weight.trim() && !(weight >= 0.01 && weight <= 100)) faults["weight"] = `"${d.weight}" is not a number from 0.01 to 100`;
  const limit: Limit = { match: d.match, running: jobs("running"), rate: jobs("rate"), smooth: d.smooth, weight };
  const per = secondsOf(d.per, "per", faults);
  if (per) limit.per = per;
  return { limit, faults };
}

/** A warning for a name without a prefix, which people often mean as a queue or a kind. */
export function bareNameWarning(name: string): string | undefined {
  if (!/^[^/*]+$/.test(name)) return undefined;
  return `This applies only to jobs that list ${name} in Uses. For a queue or a kind, write queue/${name} or kind/${name}.`;
}

/** How many jobs: "20", "unlimited". */
export function jobsText(n: number | undefined): string {
  return !n ? "" : n < 0 ? ANY : number(n);
}

/** How fast jobs start: "100 in 1 m, evenly". */
export function rateText(l: Limit): string {
  return jobsText(l.rate) + ((l.rate ?? 0) > 0 ? ` in ${duration(durationMillis(l.per))}${l.smooth ? ", evenly" : ""}` : "");
}
