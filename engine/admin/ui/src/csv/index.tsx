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

/** The columns of heddle list -o csv. Those of the arguments and the batch follow. */
const jobColumns: [string, (j: Job) => string | undefined][] = [
  ["id", (j) => j.id], ["workflow", (j) => j.workflow], ["name", (j) => j.name], ["kind", (j) => j.kind], ["queue", (j) => j.queue],
  ["state", (j) => stateName(j.state)], ["attempts", (j) => String(j.attempt ?? 0)], ["created", (j) => j.createdAt], ["ended", (j) => j.finishedAt], ["error", (j) => j.error],
  ["unique", (j) => j.unique || j.workflowUnique], ["key", (j) => j.key], ["tenant", (j) => j.tenant], ["uses", (j) => j.uses?.join(", ")], ["tags", (j) => j.options?.tags?.join(", ")],
];

/** The columns of heddle export --keys. "guessed" means that the step is inferred from what other flows of the kind did next. */
const keyColumns: [string, (w: KeyedWork) => string | undefined][] = [
  ["idempotency_key", (w) => w.idempotencyKey], ["job", (w) => w.jobId], ["kind", (w) => w.kind], ["step", (w) => w.step], ["unique", (w) => w.unique],
  ["state", (w) => (w.schedule ? "" : stateName(w.state))], ["cut_off", (w) => String(w.cutOff ?? false)], ["guessed", (w) => String(w.guessed ?? false)],
  ["created", (w) => w.createdAt], ["ended", (w) => w.finishedAt], ["schedule", (w) => w.schedule],
];

const BATCH_COLUMN = "batch";

/** How many columns the fields of arguments may take. Arguments that would need more stay in one cell. */
const MAX_ARG_COLUMNS = 250;

/** Reads a list to its end and saves it. Nothing is saved if a read fails. */
export async function save(name: string, from: Source, signal: AbortSignal, progress: (rows: number) => void): Promise<void> {
  const jobFilter = "jobs" in from ? from.jobs : undefined;
  const keyExportFilter = "keysOf" in from ? from.keysOf : undefined;
  const sheet = new Sheet((jobFilter ? jobColumns : keyExportFilter ? keyColumns : []).map(([column]) => column), jobFilter && BATCH_COLUMN);
  const read: ReadPage<unknown> = typeof from === "function" ? from : async (page) => {
    if (keyExportFilter) {
      const answer = await call("JobService/Keys", { ...page, filter: keyExportFilter }, signal);
      return { rows: answer.work ?? [], next: answer.nextPageToken ?? "" };
    }
    if (!jobFilter) return { rows: [...(from as unknown[])], next: "" };
    const answer = await call("JobService/List", { ...page, filter: jobFilter, withArgs: true, hideInternals: false }, signal);
    return { rows: answer.jobs ?? [], next: answer.nextPageToken ?? "" };
  };
  let pageToken = "";
  do {
    const page = await read({ pageSize: 500, pageToken }, signal);
    for (const row of page.rows) sheet.add(jobFilter ? jobCells(row as Job, sheet) : keyExportFilter ? keyCells(row as KeyedWork) : flattenAnswer("", row));
    progress(sheet.rows);
    pageToken = page.next;
  } while (pageToken !== "");
  saveFile(`${name.replace(/[^\p{L}\p{N}.]+/gu, "-")}.csv`, "text/csv", sheet.parts(), plural(sheet.rows, "row"));
}

function keyCells(work: KeyedWork): Cells {
  return keyColumns.map(([column, textOf]) => [column, textOf(work) ?? ""]);
}

export function jobCells(j: Job, sheet: Sheet): Cells {
  const own: Cells = jobColumns.map(([column, textOf]) => [column, textOf(j) ?? ""]);
  const batch: Cells = j.batchPath ? [[BATCH_COLUMN, j.batchPath]] : [];
  return [...own, ...argCells(j, sheet), ...batch];
}

function argCells(j: Job, sheet: Sheet): Cells {
  const args = j.argsJson ? parseJson(j.argsJson) : undefined;
  if (!args) return j.args ? [["args_base64", j.args]] : [];
  const fields = flattenArgs("args", args, 0);
  return hasColumnsFor(fields, sheet) ? fields : [["args", cellText(args)]];
}

/** Whether each cell can have a column of its own, within MAX_ARG_COLUMNS. */
function hasColumnsFor(cells: Cells, sheet: Sheet): boolean {
  const columns = new Set(cells.map(([column]) => column));
  if (columns.size < cells.length) return false; // as in {"a.b": 1, "a": {"b": 2}}
  const allColumns = new Set([...sheet.columns.keys(), ...columns]);
  return [...allColumns].filter((column) => column.startsWith("args.")).length <= MAX_ARG_COLUMNS;
}

/** A cell for each field, down to three levels. */
function flattenArgs(column: string, value: Json, depth: number): Cells {
  if (value.t !== "object" || depth === 3 || (depth > 0 && value.items.length === 0)) return [[column, cellText(value)]];
  return value.items.flatMap(([key, item]) => flattenArgs(`${column}.${JSON.parse(key) as string}`, item, depth + 1));
}

/** A text without its quotes, nothing for null, and JSON for the rest. Numbers keep all their digits. */
function cellText(value: Json): string {
  const text = jsonText(value);
  return value.t === "string" ? (JSON.parse(text) as string) : text === "null" ? "" : text;
}

function jsonText(value: Json): string {
  if (value.t === "array") return `[${value.items.map(jsonText).join(",")}]`;
  return value.t === "object" ? `{${value.items.map(([key, item]) => `${key}:${jsonText(item)}`).join(",")}}` : value.text;
}

/** An answer of the API with a column for each field, such as jobs.failed. */
function flattenAnswer(path: string, value: unknown): Cells {
  if (Array.isArray(value)) return [[path, value.map((v) => (typeof v === "object" ? JSON.stringify(v) : String(v))).join(", ")]];
  if (typeof value === "object" && value !== null) return Object.entries(value).flatMap(([key, v]) => flattenAnswer(path ? `${path}.${key}` : key, v));
  const text = String(value ?? "");
  return [[path, /(^|\.)state$/.test(path) ? text.replace(/^STATE_/, "").toLowerCase() : text]];
}
