// Saves all rows of a list as CSV.
import { parseJson, type Json } from "../components/json.tsx";
import { plural } from "../format.ts";
import type { Job, KeyedWork } from "../gen/api.ts";
import type { ReadPage } from "../page.ts";
import { call } from "../rpc.ts";
import { saveFile } from "../save.ts";
import { stateName } from "../state.ts";
import { Sheet } from "./sheet.ts";
import type { Source } from "./source.ts";

type Cells = [string, string][];

/** The columns of heddle list -o csv. Those of the arguments follow. */
const ofJobs: [string, (j: Job) => string | undefined][] = [
  ["id", (j) => j.id], ["workflow", (j) => j.workflow], ["name", (j) => j.name], ["kind", (j) => j.kind], ["queue", (j) => j.queue],
  ["state", (j) => stateName(j.state)], ["attempts", (j) => String(j.attempt ?? 0)], ["created", (j) => j.createdAt], ["ended", (j) => j.finishedAt], ["error", (j) => j.error],
  ["unique", (j) => j.unique || j.workflowUnique], ["key", (j) => j.key], ["tenant", (j) => j.tenant], ["uses", (j) => j.uses?.join(", ")], ["tags", (j) => j.options?.tags?.join(", ")],
];

/** The columns of heddle export --keys. */
const ofKeys: [string, (w: KeyedWork) => string | undefined][] = [
  ["idempotency_key", (w) => w.idempotencyKey], ["job", (w) => w.jobId], ["kind", (w) => w.kind], ["step", (w) => w.step], ["unique", (w) => w.unique],
  ["state", (w) => (w.schedule ? "" : stateName(w.state))], ["cut_off", (w) => String(w.cutOff ?? false)], ["guessed", (w) => String(w.guessed ?? false)],
  ["created", (w) => w.createdAt], ["ended", (w) => w.finishedAt], ["schedule", (w) => w.schedule],
];

/** Columns beyond which arguments with new fields stay in one cell. */
const WIDEST = 250;

/** Reads a list to its end and saves it. Nothing is saved if a read fails. */
export async function save(name: string, from: Source, signal: AbortSignal, progress: (rows: number) => void): Promise<void> {
  const jobs = "jobs" in from ? from.jobs : undefined;
  const keys = "keysOf" in from ? from.keysOf : undefined;
  const sheet = new Sheet((jobs ? ofJobs : keys ? ofKeys : []).map(([column]) => column));
  const read: ReadPage<unknown> = typeof from === "function" ? from : async (page) => {
    if (keys) {
      const answer = await call("JobService/Keys", { ...page, filter: keys }, signal);
      return { rows: answer.work ?? [], next: answer.nextPageToken ?? "" };
    }
    if (!jobs) return { rows: [...(from as unknown[])], next: "" };
    const answer = await call("JobService/List", { ...page, filter: jobs, withArgs: true, hideInternals: false }, signal);
    return { rows: answer.jobs ?? [], next: answer.nextPageToken ?? "" };
  };
  let pageToken = "";
  do {
    const page = await read({ pageSize: 500, pageToken }, signal);
    for (const row of page.rows) sheet.add(jobs ? jobCells(row as Job, sheet) : keys ? keyCells(row as KeyedWork) : flat("", row));
    progress(sheet.rows);
    pageToken = page.next;
  } while (pageToken !== "");
  saveFile(`${name.replace(/[^\p{L}\p{N}.]+/gu, "-")}.csv`, "text/csv", sheet.parts(), plural(sheet.rows, "row"));
}

function keyCells(work: KeyedWork): Cells {
  return ofKeys.map(([column, of]) => [column, of(work) ?? ""]);
}

function jobCells(j: Job, sheet: Sheet): Cells {
  const own: Cells = ofJobs.map(([column, of]) => [column, of(j) ?? ""]);
  const args = j.argsJson ? parseJson(j.argsJson) : undefined;
  if (!args) return j.args ? [...own, ["args_base64", j.args]] : own;
  const fields = fieldsOf("args", args, 0);
  const fits = sheet.columns.size - own.length + fields.filter(([column]) => !sheet.columns.has(column)).length <= WIDEST;
  return fits ? [...own, ...fields] : [...own, ["args", shown(args)]];
}

/** A cell for each field, down to three levels. */
function fieldsOf(column: string, value: Json, depth: number): Cells {
  if (value.t !== "object" || depth === 3) return [[column, shown(value)]];
  return value.items.flatMap(([key, item]) => fieldsOf(`${column}.${JSON.parse(key) as string}`, item, depth + 1));
}

/** A text without its quotes, nothing for null, and JSON for the rest. Numbers keep all their digits. */
function shown(value: Json): string {
  const text = written(value);
  return value.t === "string" ? (JSON.parse(text) as string) : text === "null" ? "" : text;
}

function written(value: Json): string {
  if (value.t === "array") return `[${value.items.map(written).join(",")}]`;
  return value.t === "object" ? `{${value.items.map(([key, item]) => `${key}:${written(item)}`).join(",")}}` : value.text;
}

/** An answer of the API with a column for each field, such as jobs.failed. */
function flat(path: string, value: unknown): Cells {
  if (Array.isArray(value)) return [[path, value.map((v) => (typeof v === "object" ? JSON.stringify(v) : String(v))).join(", ")]];
  if (typeof value === "object" && value !== null) return Object.entries(value).flatMap(([key, v]) => flat(path ? `${path}.${key}` : key, v));
  const text = String(value ?? "");
  return [[path, /(^|\.)state$/.test(path) ? text.replace(/^STATE_/, "").toLowerCase() : text]];
}
