// Which rows and mails of a run are a person's, and what has come of leaving them out. These are the rules of heddle leave-out.
import { plural } from "../format.ts";
import type { Job, LeaveOutResponse } from "../gen/api.ts";
import { RpcError } from "../rpc.ts";
import { readEach, type Account, type Line } from "./account.ts";
import { audienceOf, audienceOfArgs, foldCase, identity, isAddress, type Audience } from "./people.ts";
import { READER } from "./records.ts";

/** The jobs that one call may leave out. */
const MAX_JOBS_PER_CALL = 2000;

const nobody: Audience = { own: [], fixed: [], unknown: false };

/** Whom a row's mail goes to, by the cells as they were read. */
export function audienceOfCells({ list, row }: Line): Audience {
  if (list.kind !== "smtp") return nobody;
  const cellOf = (column: string): string => {
    const columnIndex = list.columns.includes(column) ? list.columns.indexOf(column) : list.columns.findIndex((name) => foldCase(name) === foldCase(column));
    return row.cells?.[columnIndex] ?? "";
  };
  return audienceOf(list.template, cellOf, true);
}

/** The rows that have a text in a cell. A whole address or id finds only that person's rows, and never those of a similar one. */
export function searchRows(lines: readonly Line[], text: string): { found: readonly Line[]; isPerson: boolean } {
  if (!text) return { found: lines, isPerson: false };
  const [who, part] = [identity(text), foldCase(text)];
  const isWholeAddress = isAddress(who) && /@.+\../.test(who);
  const goesThere = (line: Line): boolean => {
    const audience = audienceOfCells(line);
    const cannotTell = audience.unknown || line.list.kind !== "smtp";
    return audience.own.includes(who) || (cannotTell && (line.row.cells ?? []).some((cell) => cell.includes("@") && identity(cell) === who));
  };
  const own = lines.filter((line) => identity(line.row.id ?? "") === who || (isWholeAddress && goesThere(line)));
  if (own.length > 0 || isWholeAddress) return { found: own, isPerson: true };
  return { found: lines.filter(({ row }) => foldCase([row.id, ...(row.cells ?? [])].join("\n")).includes(part)), isPerson: false };
}

/** A row or a single mail of the person. */
export interface Mail {
  node: number;
  name: string;
  isSingle: boolean;
  /** One that has been sent is left out too, so that no retry repeats it. */
  fate: "stopped" | "sent" | "left out before";
}

export interface Found {
  mails: Mail[];
  /** Why the person may still get a mail. */
  problems: Set<string>;
  /** Who else is affected. */
  warnings: Set<string>;
}

type Sender = Line["job"];

function maySend(job: Sender): boolean {
  return job !== undefined && job.state !== "STATE_SUCCEEDED" && !job.leftOut;
}

/** Finds the rows and mails of whoever has an address or id. argsOf reads the arguments of a job. */
export async function findPerson(account: Account, who: string, argsOf: (node: number) => Promise<string | undefined>): Promise<Found> {
  const rows = account.lines.filter(({ list }) => list.kind !== READER);
  // Only a retry can have given a row other cells.
  const changed = rows.flatMap(({ job, list }) => (job && list.kind === "smtp" && (job.undone || account.isRowOfSeries) ? [job] : []));
  const args = await readEach<NonNullable<Sender>, string | undefined>([...changed, ...account.singles], (job) => argsOf(job.node ?? 0));
  const all = [
    ...rows.map((line) => ({
      job: line.job, name: line.list.letter.name, isSingle: false, hasId: identity(line.row.id ?? "") === who,
      audience: line.job && args.has(line.job) ? audienceOfArgs(args.get(line.job), line.list.template) : audienceOfCells(line),
    })),
    ...account.singles.map((job) => ({ job, name: nameOf(job), isSingle: true, hasId: false, audience: audienceOfArgs(args.get(job), undefined) })),
  ];
  const isTheirs = ({ hasId, audience }: (typeof all)[number]): boolean => hasId || audience.own.includes(who);
  const theirs = all.filter(isTheirs);
  const others = all.filter((each) => !isTheirs(each) && maySend(each.job));
  const found: Found = { mails: [], problems: new Set(), warnings: new Set() };
  for (const { job, name, isSingle, audience } of theirs) {
    if (job) found.mails.push({ node: job.node ?? 0, name, isSingle, fate: maySend(job) ? "stopped" : job.state === "STATE_SUCCEEDED" ? "sent" : "left out before" });
    if (maySend(job) && audience.own.length > 1) found.warnings.add(`The other recipients of that ${name} email will not receive it either.`);
  }
  for (const { name, audience } of others) {
    if (audience.fixed.includes(who)) found.problems.add(`${name} still goes to this address: the workflow file makes it a recipient for every row.`);
    else if (audience.unknown) found.problems.add(`The admin page cannot tell whom ${name} goes to, so it may still go to this address. Try heddle leave-out.`);
  }
  // The run remembers only what was typed. So an id does not stop the mails that know the person by their address.
  for (const address of new Set(theirs.flatMap(({ audience }) => (audience.own.includes(who) ? [] : audience.own)))) {
    const senders = new Set([...others.filter(({ audience }) => audience.own.includes(address)).map(({ name }) => name), ...stillToCome(account)]);
    if (senders.size > 0) found.problems.add(`This is a row ID, so ${[...senders].join(", ")} may still email ${address}. To prevent that, leave that address out too.`);
  }
  if (theirs.length === 0 && found.problems.size === 0) {
    found.problems.add(`No row or email goes to exactly this address${stillToCome(account).length > 0 ? " so far" : ""}. Check its spelling.`);
  }
  return found;
}

/** The entries that have yet to read their files, or to add some of their rows. */
export function stillToCome(account: Account): string[] {
  return [...new Set([...account.unread, ...account.adding])];
}

function nameOf(job: Job): string {
  return job.name || `mail ${job.node}`;
}

/** Such as "offer, invoice (3)". */
export function listMailNames(mails: readonly Mail[]): string {
  const counts = new Map<string, number>();
  for (const { name } of mails) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts].map(([name, n]) => (n > 1 ? `${name} (${n})` : name)).join(", ");
}

/** Leaves mails out, and returns a sentence for each way in which that has not stopped one. send makes one call. */
export async function stopMails(mails: readonly Mail[], send: (nodes: number[]) => Promise<LeaveOutResponse>): Promise<string[]> {
  const problems: string[] = [];
  const sentMeanwhile: Mail[] = [];
  let running = 0;
  const stop = async (some: readonly Mail[]): Promise<void> => {
    const answer = await send(some.map((mail) => mail.node));
    sentMeanwhile.push(...some.filter((mail) => mail.fate === "stopped" && answer.succeeded?.includes(mail.node)));
    running += answer.running?.length ?? 0;
  };
  const rows = mails.filter((mail) => !mail.isSingle);
  for (let start = 0; start < rows.length; start += MAX_JOBS_PER_CALL) await stop(rows.slice(start, start + MAX_JOBS_PER_CALL));
  // Each single mail has its own call, since the engine refuses one that a flow has started.
  for (const mail of mails.filter(({ isSingle }) => isSingle)) {
    await stop([mail]).catch((e: unknown) => {
      if (!(e instanceof RpcError) || e.code !== "invalid_argument") throw e;
      if (mail.fate === "stopped") problems.push(`${mail.name} still goes to them, since a flow has started it. To stop it, cancel that job.`);
    });
  }
  if (sentMeanwhile.length > 0) problems.push(`Sent in the meantime: ${listMailNames(sentMeanwhile)}.`);
  if (running > 0) problems.push(`${plural(running, "email")} already being sent may still arrive.`);
  return problems;
}
