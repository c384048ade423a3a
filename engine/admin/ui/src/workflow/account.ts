// What has become of each row of a workflow file's run. The command line's package account has the same rules, and
// TestTheAccountIsThatOfTheTerminal compares the two.
import { isUnanswered, MAY_HAVE_BEEN_DELIVERED } from "../errtext.ts";
import { isRecord } from "../format.ts";
import type { Batch, Job } from "../gen/api.ts";
import { call } from "../rpc.ts";
import { ended, stateName } from "../state.ts";
import { identity, type Template } from "./people.ts";
import { READER } from "./records.ts";

export const statuses = ["succeeded", "dismissed", "failed", "cancelled", "skipped", "left out", "open"] as const;
export type Status = (typeof statuses)[number];

export interface Row {
  n: number;
  id?: string;
  cells?: string[];
  /** Why it was left out when its list was read. */
  why?: string;
}

/** An entry with rows, together with those that were added to it later. */
export interface Letter {
  name: string;
  /** How many rows were read for it. */
  read: number;
  counts: Record<Status, number>;
}

/** The rows that were read for a letter at one time. */
export interface List {
  letter: Letter;
  path: string;
  kind: string;
  columns: string[];
  template: Template;
}

export interface Line {
  list: List;
  row: Row;
  status: Status;
  /** The error, or why the row was left out. */
  note: string;
  /** Such as "may have gone twice". */
  doubt: string;
  /** A row that was left out when its list was read has none. */
  job?: Pick<Job, "node" | "state" | "undone" | "leftOut">;
}

export interface Account {
  letters: Letter[];
  lines: Line[];
  /** The mails that are no rows of a list. */
  singles: Job[];
  /** The entries that have yet to read their files. */
  unread: string[];
  /** The entries of large files that have not added all their rows yet. */
  adding: string[];
  /** The series that this run reads, or of which it is one row. */
  series: string[];
  isRowOfSeries: boolean;
  /** The last node that was read, and whether that is the last of the run. */
  last: number;
  isWhole: boolean;
  /** Why the page cannot read the rows. */
  unreadable?: "encrypted" | "hidden";
}

/** The arguments of a job that keeps a template or left-out rows. */
interface RecordArgs extends Template {
  list?: { entry: string; kind: string; columns?: string[]; read: number };
  left_out?: Row[];
}

const ENCODED = /^\["heddle_codec",\d/;
/** How many jobs are read at a time. */
const MAX_PARALLEL_READS = 4;

/** Reads something for each item, a few at a time. */
export async function readEach<K, V>(items: readonly K[], read: (item: K) => Promise<V>): Promise<Map<K, V>> {
  const answers = new Map<K, V>();
  for (let start = 0; start < items.length; start += MAX_PARALLEL_READS) await Promise.all(items.slice(start, start + MAX_PARALLEL_READS).map(async (item) => answers.set(item, await read(item))));
  return answers;
}

/** What was read of single jobs of one run. A later reading of the account asks only for those that have changed. */
export class JobCache {
  private readonly known = new Map<number | undefined, { version: string; job: Job }>();

  async of(listed: Job, read: () => Promise<Job>): Promise<Job> {
    const version = [listed.state, listed.attempt, listed.finishedAt, listed.undone].join();
    const known = this.known.get(listed.node);
    if (known?.version === version) return known.job;
    const job = await read();
    this.known.set(listed.node, { version, job });
    return job;
  }
}

/** Reads all nodes of a run. It calls show after each page. */
export async function readAccount(workflowId: string, details: JobCache, signal?: AbortSignal, show?: (soFar: Account) => void): Promise<Account> {
  const scan = new Scan(workflowId, details, signal);
  for (let pageToken = "", more = true; more && !scan.account.unreadable; more = pageToken !== "") {
    const page = await call("WorkflowService/Nodes", { workflowId, pageSize: 500, pageToken }, signal);
    await scan.take(page.batches ?? [], page.jobs ?? []);
    pageToken = page.nextPageToken ?? "";
    show?.({ ...scan.account });
  }
  return { ...scan.account, isWhole: true };
}

class Scan {
  readonly account: Account = { letters: [], lines: [], singles: [], unread: [], adding: [], series: [], isRowOfSeries: false, last: 0, isWhole: false };
  private readonly workflowId: string;
  private readonly details: JobCache;
  private readonly signal: AbortSignal | undefined;
  private readonly batches = new Map<number, { parent: number; name: string; path: string }>();
  private readonly holdsEntries = new Set([0]);
  private readonly lists = new Map<number, List>();
  /** The line of each entry of a series, by its batch. */
  private readonly entries = new Map<number, Line>();
  /** The rows that may have been done before their file was read again. */
  private readonly replaced = new Set<string>();

  constructor(workflowId: string, details: JobCache, signal: AbortSignal | undefined) {
    this.workflowId = workflowId;
    this.details = details;
    this.signal = signal;
  }

  async take(batches: readonly Batch[], jobs: readonly Job[]): Promise<void> {
    for (const { node = 0, parent = 0, name = "" } of batches) {
      this.batches.set(node, { parent, name, path: [this.batches.get(parent)?.path, name].filter(Boolean).join("/") });
    }
    const attempts = await readEach(jobs.filter((job) => headerOf(job, "heddle-row") && hasEarlierAttempts(job)), (job) => this.attemptsOf(job));
    for (const job of jobs) {
      if (ENCODED.test(headerOf(job, "heddle-row"))) this.account.unreadable = "encrypted";
      if (this.account.unreadable) return;
      await this.takeJob(job, attempts.get(job));
    }
    this.account.last = Math.max(this.account.last, jobs.at(-1)?.node ?? 0, batches.at(-1)?.node ?? 0);
  }

  private async whole(job: Job): Promise<Job> {
    const { job: whole = {} } = await call("JobService/Get", { id: `${this.workflowId}/${job.node}` }, this.signal);
    return whole;
  }

  /** Only a little of a row's job is kept, since every row may have been retried. */
  private attemptsOf(job: Job): Promise<Job> {
    return this.details.of(job, async () => {
      const whole = await this.whole(job);
      return job.kind === READER || isRecord(job) ? whole : { attempts: whole.attempts ?? [], formerArgs: whole.formerArgs ?? [] };
    });
  }

  /** Reads a job with its arguments, and notes if the page cannot use them. */
  private async opened(job: Job): Promise<Job | undefined> {
    const whole = await this.details.of(job, () => this.whole(job));
    if (!whole.argsJson) this.account.unreadable = "hidden";
    else if (ENCODED.test(whole.argsJson)) this.account.unreadable = "encrypted";
    return this.account.unreadable ? undefined : whole;
  }

  private async takeJob(job: Job, withAttempts: Job | undefined): Promise<void> {
    const batchNode = job.batch ?? 0;
    const batch = this.batches.get(batchNode);
    const beginsEntry = batch !== undefined && job.node === batchNode + 1 && this.holdsEntries.has(batch.parent);
    if (beginsEntry && job.kind === READER) return this.takeReader(job, batch);
    if (batch && isRecord(job) && (beginsEntry || this.lists.has(batchNode))) return this.takeRecord(job, batch.path);
    const row = job.name ? rowOf(job) : undefined; // a job that a row has added has its headers, but no name
    const list = this.lists.get(batchNode) ?? this.lists.get(batch?.parent ?? -1);
    const entry = this.entries.get(batchNode);
    if (row && entry) this.replaceEntry(entry, lineOf({ ...entry.list, kind: job.kind ?? "" }, row, job, withAttempts));
    else if (row && list) this.add(this.withRepetition(lineOf(list, row, job, withAttempts)));
    else if (job.kind === "smtp") this.account.singles.push(job);
    else if (job.kind === READER && job.state !== "STATE_SUCCEEDED") this.account.adding.push(list?.letter.name ?? batch?.path ?? job.name ?? "");
  }

  private async takeReader(job: Job, batch: { name: string; path: string }): Promise<void> {
    const whole = await this.opened(job);
    if (!whole) return;
    this.holdsEntries.add(job.batch ?? 0);
    const hasRead = job.state === "STATE_SUCCEEDED";
    if (!hasRead) this.account.unread.push(batch.path);
    const row = rowOf(job);
    const series = headerOf(job, "heddle-series") || (JSON.parse(whole.resultJson ?? "{}") as { series?: string } | null)?.series;
    if (series && !this.account.series.includes(series)) this.account.series.push(series);
    if (!series || !row) return;
    this.account.isRowOfSeries = true;
    const list = { letter: this.letterNamed(batch.name, 1), path: batch.path, kind: READER, columns: [], template: {} };
    const status = statusOf(job);
    // If the reader has added a job, that one takes the place of this line.
    const line: Line = status === "succeeded" ? { list, row, status: "left out", note: "the row is listed in except", doubt: "" } : { list, row, status, note: job.error ?? "", doubt: "", job };
    this.entries.set(job.batch ?? 0, line);
    this.add(line);
  }

  private async takeRecord(job: Job, path: string): Promise<void> {
    const whole = await this.opened(job);
    const kept = (JSON.parse(whole?.argsJson ?? "{}") ?? {}) as RecordArgs;
    if (kept.list) {
      const { entry, kind, columns = [], read } = kept.list;
      const name = /~[^/]*$/.test(path) ? path : path.replace(/[^/]*$/, () => entry); // a retry has read the file again, and renamed this batch
      const first = [...this.lists.values()].find((other) => other.letter.name === name);
      this.lists.set(job.batch ?? 0, { letter: this.letterNamed(name, read), path, kind, columns: columns ?? [], template: first?.template ?? kept });
    }
    const list = this.lists.get(job.batch ?? 0);
    if (!list) return;
    for (const row of kept.left_out ?? []) this.add({ list, row, status: "left out", note: row.why ?? "", doubt: "" });
  }

  private letterNamed(name: string, read: number): Letter {
    let letter = this.account.letters.find((other) => other.name === name);
    if (!letter) {
      letter = { name, read: 0, counts: Object.fromEntries(statuses.map((status) => [status, 0])) as Letter["counts"] };
      this.account.letters.push(letter);
    }
    letter.read += read;
    return letter;
  }

  private add(line: Line): void {
    line.list.letter.counts[line.status]++;
    this.account.lines.push(line);
  }

  private replaceEntry(entry: Line, line: Line): void {
    const isRepeated = mayBeDone(entry) && mayBeDone(line);
    entry.list.letter.counts[entry.status]--;
    entry.list.letter.counts[line.status]++;
    Object.assign(entry, line, isRepeated ? { doubt: repeatWarning(line.list.kind) } : {});
  }

  /** Marks a row as possibly repeated if an earlier reading of its file has done it too. */
  private withRepetition(line: Line): Line {
    const isReplaced = line.list.path.includes("~");
    if (!mayBeDone(line) || (!isReplaced && this.replaced.size === 0)) return line;
    const key = JSON.stringify([line.list.path.replace(/~\d+/g, ""), identity(line.row.id ?? "") || line.row.cells]);
    const isRepeated = this.replaced.has(key);
    if (isReplaced) this.replaced.add(key);
    return isRepeated ? { ...line, doubt: repeatWarning(line.list.kind) } : line;
  }
}

/** A header, which goes on in others if it is long. */
function headerOf(job: Job, name: string): string {
  const headers = job.options?.headers ?? {};
  let text = headers[name] ?? "";
  for (let part = 2; headers[`${name}-${part}`]; part++) text += headers[`${name}-${part}`];
  return text;
}

function rowOf(job: Job): Row | undefined {
  try {
    return JSON.parse(headerOf(job, "heddle-row")) as Row;
  } catch {
    return undefined;
  }
}

function statusOf(job: Job): Status {
  const state = stateName(job.state);
  const hasWorked = state === "succeeded" && !job.dismissed;
  if (job.leftOut && !hasWorked && state !== "running") return "left out";
  if (state === "succeeded" && job.dismissed) return "dismissed";
  return ended(state) ? (state as Status) : "open";
}

function hasEarlierAttempts(job: Job): boolean {
  const endedByItsAttempt = ["succeeded", "failed"].includes(statusOf(job));
  return Boolean(job.undone) || (job.attempt ?? 0) > (endedByItsAttempt ? 1 : 0);
}

function repeatWarning(kind: string): string {
  return kind === "smtp" ? "may have gone twice" : "may have run twice";
}

function mayBeDone(line: Line): boolean {
  return line.status === "succeeded" || line.doubt !== "";
}

function lineOf(list: List, row: Row, job: Job, withAttempts: Job | undefined): Line {
  const status = statusOf(job);
  const attempts = (withAttempts?.attempts ?? []).toSorted((a, b) => (a.attempt ?? 0) - (b.attempt ?? 0));
  const done = Number(status === "succeeded" || isUnanswered(job)) + attempts.filter((a) => a.how === "lost" || a.how === "succeeded" || isUnanswered(a)).length;
  const once = job.kind === "smtp" ? MAY_HAVE_BEEN_DELIVERED : "may have run";
  const doubt = done > 1 ? repeatWarning(job.kind ?? "") : done === 1 && status !== "succeeded" ? once : "";
  const error = status === "succeeded" ? "" : job.error || attempts.findLast((a) => a.error)?.error;
  const notes = [
    status === "left out" && (headerOf(job, "heddle-left-out") || "left out during the run"),
    withAttempts?.formerArgs?.length && "retried with other values",
    error,
  ];
  // Only a little of the job is kept, since a run can have 100,000.
  const { node = 0, state = "STATE_UNSPECIFIED", undone = false, leftOut = false } = job;
  return { list, row, status, note: notes.filter(Boolean).join("; "), doubt, job: { node, state, undone, leftOut } };
}
