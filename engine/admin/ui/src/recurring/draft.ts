// A schedule as a person writes it into the form, where every field is text.
import type { Faults } from "../errtext.ts";
import { millis } from "../format.ts";
import type { JobSpec, Missed, Overlap, Schedule, Submission } from "../gen/api.ts";
import { parseJson } from "../components/json.tsx";
import { secondsOf, spanText, timestampOf, timeText, trimIfEdited } from "../form.ts";

export interface Draft {
  name: string;
  cron: string;
  zone: string;
  overlap: Overlap;
  queueMax: string;
  missed: Missed;
  jitter: string;
  startWithin: string;
  start: string;
  end: string;
  /** The submission as JSON. */
  work: string;
}

/** What a new schedule begins with. */
export function emptyDraft(zone: string): Draft {
  return draftOf({ zone, work: { job: { kind: "" } } });
}

export function draftOf(s: Schedule): Draft {
  const set = <T extends string>(value: T | undefined, usual: T): T => (!value || value.endsWith("_UNSPECIFIED") ? usual : value);
  return {
    name: s.name ?? "", cron: s.cron ?? "", zone: s.zone ?? "",
    overlap: set(s.overlap, "OVERLAP_QUEUE"), missed: set(s.missed, "MISSED_ONCE"), queueMax: s.queueMax ? String(s.queueMax) : "",
    jitter: spanText(s.jitter), startWithin: spanText(s.startWithin), start: timeText(s.zone, millis(s.start)), end: timeText(s.zone, millis(s.end)),
    work: JSON.stringify(legible(s.work ?? {}), null, 2),
  };
}

/**
 * The schedule of a draft, or what of it cannot be understood. It starts from the schedule that the form was opened with, and
 * replaces only the fields that were edited. The form shows some values rounded or with defaults, and others not at all.
 */
export function scheduleOf(d: Draft, was: Schedule = {}): { schedule: Schedule; faults: Faults } {
  const faults: Faults = {};
  const [opened, zone] = [draftOf(was), d.zone.trim()];
  const readers: { [F in keyof Draft]: () => Schedule[F] } = {
    name: () => d.name.trim(),
    cron: () => d.cron.trim(),
    zone: () => zone,
    overlap: () => d.overlap,
    queueMax: () => (d.overlap === "OVERLAP_QUEUE" ? queueMaxOf(d.queueMax.trim(), faults) : undefined),
    missed: () => d.missed,
    jitter: () => secondsOf(d.jitter, "jitter", faults),
    startWithin: () => secondsOf(d.startWithin, "startWithin", faults),
    start: () => timestampOf(zone, d.start, "start", faults),
    end: () => timestampOf(zone, d.end, "end", faults),
    work: () => workOf(d.work, was.work, faults),
  };
  const edited = new Set((Object.keys(readers) as (keyof Draft)[]).filter((field) => d[field] !== opened[field]));
  if (zone !== opened.zone) edited.add("start").add("end");
  if (edited.has("overlap")) edited.add("queueMax");
  return { schedule: { ...was, ...Object.fromEntries([...edited].map((field) => [field, readers[field]()])) }, faults };
}

function queueMaxOf(text: string, faults: Faults): number | undefined {
  if (text === "") return undefined;
  if (!/^([1-9]\d{0,2}|1000)$/.test(text)) faults["queueMax"] = `"${text}" is not a number from 1 to 1000`;
  return Number(text);
}

function workOf(text: string, was: Submission | undefined, faults: Faults): Submission | undefined {
  let work: Submission | undefined;
  try {
    work = JSON.parse(text) as Submission;
  } catch (e) {
    faults["work"] = `This is not JSON: ${e instanceof Error ? e.message : e}`;
  }
  const [job, oldJob] = [work?.job ?? work?.flow, was?.job ?? was?.flow];
  for (const field of ["kind", "queue"] as const) {
    if (typeof job?.[field] === "string") job[field] = trimIfEdited(job[field], oldJob?.[field]);
  }
  return work;
}

/** The job or flow of a draft's work; undefined if that is a workflow, or cannot be read. */
export function jobOf(work: string): JobSpec | undefined {
  try {
    const w = JSON.parse(work) as Submission;
    return w.graph ? undefined : w.job ?? w.flow ?? {};
  } catch {
    return undefined;
  }
}

/** The same work with another kind, queue or arguments. */
export function withJob(work: string, change: JobSpec): string {
  const w = JSON.parse(work) as Submission;
  const job = { ...jobOf(work), ...change };
  if (change.argsJson) delete job.args;
  return JSON.stringify({ ...w, [w.flow ? "flow" : "job"]: job }, null, 2);
}

/** Work with arguments that can be read: those of the Go SDK are JSON in base64. */
export function legible(work: Submission): Submission {
  const spec = (j: JobSpec): JobSpec => {
    const { args, ...rest } = j;
    const text = args && new TextDecoder().decode(Uint8Array.from(atob(args), (c) => c.charCodeAt(0)));
    return text && !text.includes("\uFFFD") && parseJson(text) ? { ...rest, argsJson: text } : j;
  };
  const node = <N extends Pick<Submission, "job" | "flow">>(n: N): N => ({ ...n, ...(n.job ? { job: spec(n.job) } : {}), ...(n.flow ? { flow: spec(n.flow) } : {}) });
  return { ...node(work), ...(work.graph ? { graph: { ...work.graph, nodes: (work.graph.nodes ?? []).map(node) } } : {}) };
}
