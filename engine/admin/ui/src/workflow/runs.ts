// The same cards in several runs: the rows of the history, and what has changed in each.
import { durationMillis, isLockKind, millis } from "../format.ts";
import type { FlowCall, GraphResponse, TimelineResponse } from "../gen/api.ts";
import { ended, stateName, tally, type StateName } from "../state.ts";
import { choiceOf, writeChoice } from "./choice.ts";
import { graphOf } from "./graph.ts";
import { combinedStatusOf, durationOfCard, needsRepair, timedStatusOf, toleratedStatusOf, type CardStatus } from "./status.ts";
import { stemOf } from "./names.ts";
import { hideRecords } from "./records.ts";
import { cardsInRowOrder } from "./timerows.ts";

/** A card in one run. */
export interface Cell {
  /** Its label, after those of the batches around it. */
  name: string;
  status: CardStatus;
  /** From the first start of its jobs to their last end. Undefined: they have not run, or have not ended. */
  from: number | undefined;
  to: number | undefined;
  /** For how long its jobs were running. Undefined: only from and to are known, as for a flow. */
  runTime?: number | undefined;
  /** How many of its attempts have failed and were repeated. */
  retries?: number;
  /** What selects it on the page of its run. */
  sel: string | null;
}

export function cellsOf(answer: GraphResponse, timeline: TimelineResponse, run: StateName): Cell[] {
  const g = hideRecords(graphOf(answer), answer);
  const times = new Map((timeline.rows ?? []).map((row) => [row.group ?? 0, row]));
  const nameOf = (n: number): string => (g.cards[n]!.box < 0 ? "" : `${nameOf(g.cards[n]!.box)} / `) + g.cards[n]!.label;
  const isInSuccess = (n: number): boolean => {
    const { box } = g.cards[n]!;
    return box < 0 ? run === "succeeded" : answer.cards?.[box]?.state === "STATE_SUCCEEDED" || isInSuccess(box);
  };
  const statusOf = (n: number): CardStatus => {
    const status = timedStatusOf(g.cards[n]!, answer.cards?.[n]);
    return isInSuccess(n) ? toleratedStatusOf(status) : status;
  };
  return cardsInRowOrder(g).filter(({ group }) => !g.cards[group]!.isBox).map(({ group }) => ({
    name: nameOf(group),
    status: statusOf(group),
    from: millis(times.get(group)?.firstStart),
    to: millis(times.get(group)?.lastEnd),
    runTime: durationMillis(times.get(group)?.runTime),
    retries: times.get(group)?.failedAttempts ?? 0,
    sel: writeChoice(choiceOf(g.cards[group]!)),
  }));
}

/** The calls of a flow take the place of cards. The turns of a loop have one name, and so share a cell. */
export function cellsOfCalls(calls: readonly FlowCall[]): Cell[] {
  const isRelease = (c: FlowCall): boolean => c.kind === "changed" && Boolean(c.recipient?.startsWith("key lock:"));
  return calls.filter((c) => !isRelease(c) && c.type !== "CALL_TYPE_SINCE").map((c) => ({
    name: (c.name ?? "").replace(isLockKind(c.kind) ? /\s*[#(].*$/ : /#\d+$/, ""),
    status: { state: stateName(c.state), counts: tally(undefined), own: undefined },
    from: millis(c.madeAt),
    to: millis(c.finishedAt),
    sel: c.node ? String(c.node) : null,
  }));
}

/**
 * The state of a cell in the history. A failure counts at once, even while other jobs of the cell are open. It does not count
 * if it is tolerated, unless no job of the cell has succeeded.
 */
export function stateOfCell({ status }: Cell): StateName {
  if (status.own || status.counts.failed === 0) return status.state;
  if (!status.tolerated) return "failed";
  return status.state === "failed" && status.counts.succeeded > 0 ? "succeeded" : status.state;
}

/** Whether a cell had a failed attempt for at least half of its jobs. A few retries among many jobs are normal. */
export function needsRetries(cell: Cell): boolean {
  return 2 * (cell.retries ?? 0) >= Math.max(1, cell.status.counts.total);
}

/** The state and the duration of a whole run. An open one has no duration yet, and is waiting while none of its jobs is running. */
export function summaryOfRun(state: StateName, cells: readonly Cell[], timeline: TimelineResponse): { state: StateName; took: number | undefined } {
  if (ended(state)) return { state, took: durationMillis(timeline.current?.duration) ?? (millis(timeline.to) ?? 0) - (millis(timeline.from) ?? 0) };
  const isBusy = cells.some(({ status }) => status.counts.running > 0 || (!status.own && status.state === "running"));
  return { state: isBusy ? "running" : "scheduled", took: undefined };
}

export function durationOfCell(cell: Cell | undefined): number | undefined {
  if (!cell || !ended(cell.status.state)) return undefined;
  const elapsed = cell.from === undefined || cell.to === undefined ? undefined : cell.to - cell.from;
  return cell.runTime ?? durationOfCard(cell.status, Date.now) ?? elapsed;
}

export interface Row {
  name: string;
  /** One for each run. Undefined: that run has no such card. */
  cells: (Cell | undefined)[];
}

/**
 * Matches the cards of runs, the oldest first, by their names. Numbers in a name count if most runs have that name, so
 * "step 1" and "step 2" are two rows, and "load 2026-03-01" and "load 2026-03-02" are one. The newest run gives the order.
 */
export function rowsOfRuns(runs: readonly (readonly Cell[])[]): Row[] {
  const runsWith = new Map<string, number>();
  for (const run of runs) for (const name of new Set(run.map((cell) => cell.name))) runsWith.set(name, (runsWith.get(name) ?? 0) + 1);
  const known = runs.filter((run) => run.length > 0).length;
  const rows = new Map<string, Cell[][]>();
  for (let runIndex = runs.length - 1; runIndex >= 0; runIndex--) {
    for (const cell of runs[runIndex]!) {
      const key = runsWith.get(cell.name)! > known / 2 ? cell.name : stemOf(cell.name);
      if (!rows.has(key)) rows.set(key, runs.map(() => []));
      rows.get(key)![runIndex]!.push(cell);
    }
  }
  return [...rows].map(([key, cells]) => {
    const names = new Set(cells.flat().map((cell) => cell.name));
    return { name: names.size === 1 ? [...names][0]! : key, cells: cells.map(mergeCells) };
  });
}

/** Several cards of one name as one cell. It leads to one that has failed, if any has. */
function mergeCells(cells: readonly Cell[]): Cell | undefined {
  if (cells.length <= 1) return cells[0];
  const starts = cells.flatMap((cell) => cell.from ?? []);
  const ends = cells.flatMap((cell) => cell.to ?? []);
  const [from, to] = [starts.length > 0 ? Math.min(...starts) : undefined, ends.length > 0 ? Math.max(...ends) : undefined];
  // Cards may have run at the same time, so the sum of their run times can exceed the elapsed time.
  const elapsed = from === undefined || to === undefined ? Infinity : Math.max(0, to - from);
  return {
    ...(cells.find((cell) => cell.status.state === "failed") ?? cells[0]!),
    status: { ...combinedStatusOf(cells.map((cell) => cell.status)), tolerated: cells.every(({ status }) => status.tolerated || !needsRepair(status) && status.counts.failed === 0) },
    from, to,
    runTime: cells.some((cell) => cell.runTime !== undefined) ? Math.min(elapsed, cells.reduce((sum, cell) => sum + (cell.runTime ?? 0), 0)) : undefined,
    retries: cells.reduce((sum, cell) => sum + (cell.retries ?? 0), 0),
  };
}

/** A run counts as slower from this factor on, if that is also so many milliseconds. */
const SLOWER_FACTOR = 1.5;
const NOTICEABLE_MS = 250;

/** What is known of a card, or of a whole run, in one run. */
export interface Result {
  state: StateName | undefined;
  took: number | undefined;
  /** Retries were the rule there, as needsRetries says. */
  needsRetries?: boolean;
  /** took includes the time until a retry, so it says nothing about speed. */
  includesRetries?: boolean;
}

export type Change = { what: "fails"; since: number; always: boolean } | { what: "slower"; since: number; factor: number } | { what: "retried"; since: number };

/** From which run on a card fails, takes longer or needs retries, up to the last one in which it ran. */
export function changeOf(runs: readonly Result[]): Change | undefined {
  const ran = [...runs.keys()].filter((i) => runs[i]!.state === "succeeded" || runs[i]!.state === "failed");
  const good = ran.filter((i) => runs[i]!.state === "succeeded");
  const failing = ran.filter((i) => i > (good.at(-1) ?? -1));
  if (failing.length > 0) return { what: "fails", since: failing[0]!, always: good.length === 0 };
  const timed = good.filter((i) => runs[i]!.took !== undefined && !runs[i]!.includesRetries);
  const times = timed.map((i) => runs[i]!.took!);
  // One slow run is no change, and fewer than three say too little about what is usual.
  for (let split = 3; split <= times.length - 2; split++) {
    const usual = median(times.slice(0, split));
    const later = times.slice(split);
    if (Math.min(...later) >= Math.max(SLOWER_FACTOR * usual, usual + NOTICEABLE_MS)) return { what: "slower", since: timed[split]!, factor: median(later) / Math.max(1, usual) };
  }
  const lastClean = good.findLast((i) => !runs[i]!.needsRetries) ?? -1;
  const retried = good.filter((i) => i > lastClean);
  return retried.length >= 2 ? { what: "retried", since: retried[0]! } : undefined;
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1]!;
}
