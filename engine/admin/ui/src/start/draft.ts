// What the form for a new job holds, and the submission that it makes.
import { argsFault, compact, indented } from "../args.ts";
import type { Faults } from "../errtext.ts";
import { trimIfEdited } from "../form.ts";
import type { Job, JobSpec, Submission } from "../gen/api.ts";

export interface Draft {
  kind: string;
  queue: string;
  args: string;
  priority: string;
  key: string;
  tenant: string;
  /** One to a line. */
  uses: string;
  tags: string;
  unique: string;
}

const FLOW = "flow:";

/** A job's own values, without its unique key: that would only join the old run. */
export function draftOf(j: Job): Draft {
  return {
    kind: j.kind ?? "", queue: j.queue ?? "", args: indented(j.argsJson ?? ""), priority: String(j.priority ?? ""), key: j.key ?? "", tenant: j.tenant ?? "",
    uses: (j.uses ?? []).join("\n"), tags: (j.options?.tags ?? []).join("\n"), unique: "",
  };
}

/** The submission. It keeps the retry policy, time limits and headers of the job that the form began with, but starts at once. */
export function submissionOf(d: Draft, like: Job, id: string): { submission: Submission; faults: Faults } {
  const faults: Faults = {};
  const [kind, wrong] = [d.kind.trim(), argsFault(d.args)];
  if (!kind) faults["kind"] = "Name the kind of the job";
  if (wrong) faults["args"] = wrong;
  if (!/^[1-4]?$/.test(d.priority.trim())) faults["priority"] = "This is not a number from 1 to 4";
  const lines = (text: string, was: string[] = []): string[] => (text === was.join("\n") ? was : text.split("\n").map((l) => l.trim()).filter(Boolean));
  const options = { ...like.options, tags: lines(d.tags, like.options?.tags) };
  delete options.delay;
  const spec: JobSpec = {
    kind: kind.startsWith(FLOW) ? kind.slice(FLOW.length) : kind, queue: d.queue.trim(), priority: Number(d.priority.trim()),
    key: trimIfEdited(d.key, like.key), tenant: trimIfEdited(d.tenant, like.tenant), uses: lines(d.uses, like.uses), options,
    ...(d.args.trim() ? { argsJson: compact(d.args) } : like.args && !like.argsJson ? { args: like.args } : {}),
  };
  return { submission: { id, unique: d.unique.trim(), ...(kind.startsWith(FLOW) ? { flow: spec } : { job: spec }) }, faults };
}
