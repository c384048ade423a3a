// The rows of the timeline: cards in the order of the graph, boxes before what is
// in them, jobs below their open card.
import type { Span, TimelineJob, TimelineRow } from "../gen/api.ts";
import { millis, nodeLabels } from "../format.ts";
import { stateName, states, type StateName } from "../state.ts";
import type { Graph } from "./graph.ts";
import { differences, withoutShared, type Difference } from "./names.ts";

export interface Piece {
  from: number;
  /** Undefined: not over. */
  to: number | undefined;
  what: "waiting" | "delayed" | "attempt" | "dismissed";
  state: StateName;
  worker: string;
  how: string;
}

/** How many ran in each bucket of a part of the time, and how many ended failed in it. */
export interface Strip {
  from: number;
  to: number;
  running: readonly number[];
  failed: readonly number[];
}

/** Strips by group, of one part of the time. */
export type Strips = ReadonlyMap<number, Strip>;

export interface TimeRow {
  key: string;
  group: number;
  /** A job of an open card; else the card. */
  node: number;
  depth: number;
  label: string;
  height: number;
  top: number;
  isBox: boolean;
  /** Whether there is more to open. */
  opens: boolean;
  from: number | undefined;
  to: number | undefined;
  strip: Strip | undefined;
  pieces: readonly Piece[];
  state: StateName | undefined;
}

export const ROW_H = 30;
export const JOB_H = 24;

/** The groups in the order of rows, with how deep they lie. */
export function cardsInRowOrder(g: Graph): { group: number; depth: number }[] {
  const out: { group: number; depth: number }[] = [];
  const place = (a: number, b: number): number => {
    const [p, q] = [g.cards[a]!, g.cards[b]!];
    return p.x - q.x || p.y - q.y;
  };
  const visit = (groups: number[], depth: number): void => {
    for (const n of groups.filter((group) => !g.cards[group]!.hidden).sort(place)) {
      out.push({ group: n, depth });
      visit(g.inside[n]!, depth + 1);
    }
  };
  visit(g.cards.filter((c) => c.box < 0).map((c) => c.index), 0);
  return out;
}

/** The strips of an answer that shows a part of the time. */
export function stripsOf(answer: readonly TimelineRow[], from: number, to: number): Strips {
  return new Map(answer.map((r) => [r.group ?? 0, { from, to, running: r.running ?? [], failed: r.failed ?? [] }]));
}

/** All rows. jobs gives those of the open cards, by group. */
export function rowsOf(g: Graph, answer: readonly TimelineRow[], strips: Strips, jobs: ReadonlyMap<number, readonly TimelineJob[]>): TimeRow[] {
  const byGroup = new Map(answer.map((r) => [r.group ?? 0, r]));
  const spans = new Map<number, [number, number]>(); // of boxes
  for (const { group } of cardsInRowOrder(g).reverse()) {
    const r = byGroup.get(group);
    const own = spans.get(group);
    const from = Math.min(millis(r?.firstStart) ?? Infinity, own?.[0] ?? Infinity);
    const to = Math.max(millis(r?.lastEnd) ?? -Infinity, own?.[1] ?? -Infinity);
    spans.set(group, [from, to]);
    const box = g.cards[group]!.box;
    if (box >= 0) {
      const b = spans.get(box) ?? [Infinity, -Infinity];
      spans.set(box, [Math.min(b[0], from), Math.max(b[1], to)]);
    }
  }
  const rows: TimeRow[] = [];
  let top = 0;
  const add = (r: Omit<TimeRow, "top">): void => {
    rows.push({ ...r, top });
    top += r.height;
  };
  for (const { group, depth } of cardsInRowOrder(g)) {
    const card = g.cards[group]!;
    const [from, to] = spans.get(group)!;
    add({
      key: `c${card.first}${card.isBox ? "b" : ""}`, group, node: 0, depth, label: card.label, height: ROW_H, isBox: card.isBox, opens: !card.isBox && !card.isBatch,
      from: Number.isFinite(from) ? from : undefined, to: Number.isFinite(to) ? to : undefined,
      strip: strips.get(group), pieces: [], state: undefined,
    });
    const labels = nodeLabels(jobs.get(group) ?? []);
    for (const [i, j] of (jobs.get(group) ?? []).entries()) {
      const pieces = (j.spans ?? []).map(pieceOf).filter((p) => p !== undefined);
      add({
        key: `n${j.node}`, group, node: j.node ?? 0, depth: depth + 1, label: labels[i]!, height: JOB_H, isBox: false, opens: false,
        from: pieces[0]?.from, to: pieces.at(-1)?.to, strip: undefined, pieces, state: stateName(j.state),
      });
    }
  }
  return rows;
}

export interface RowName {
  text: string;
  differs: Difference;
}

/** The names of rows without what they share. A card's name is told from those of the other cards, and a job's from those on its card. */
export function namesOf(rows: readonly TimeRow[]): RowName[] {
  const family = (row: TimeRow): number => (row.node === 0 ? -1 : row.group);
  const names = new Map<TimeRow, RowName>();
  for (const key of new Set(rows.map(family))) {
    const members = rows.filter((row) => family(row) === key);
    const shortened = withoutShared(members.map((row) => row.label));
    const texts = key < 0 ? withRepeatsNumbered(members, shortened) : shortened;
    differences(texts).forEach((differs, i) => names.set(members[i]!, { text: texts[i]!, differs }));
  }
  return rows.map((row) => names.get(row)!);
}

/** Cards that have the same name in the same box get numbers, as in the graph. */
function withRepeatsNumbered(cards: readonly TimeRow[], texts: readonly string[]): string[] {
  const trail: string[] = [];
  const totals = new Map<string, number>();
  const counted = cards.map((card, i) => {
    trail[card.depth] = card.key;
    const place = `${trail[card.depth - 1]} ${texts[i]}`;
    totals.set(place, (totals.get(place) ?? 0) + 1);
    return { place, nth: totals.get(place)! };
  });
  return counted.map(({ place, nth }, i) => (totals.get(place)! > 1 ? `${texts[i]} (${nth})` : texts[i]!));
}

function pieceOf(s: Span): Piece | undefined {
  const from = millis(s.from);
  if (from === undefined) return undefined;
  const what = s.what === "attempt" || s.what === "delayed" || s.what === "dismissed" ? s.what : "waiting";
  const how = s.how ?? "";
  return { from, to: millis(s.to), what, how, worker: s.worker ?? "", state: colourOf(what, how) };
}

function colourOf(what: Piece["what"], how: string): StateName {
  if (what === "waiting") return "available";
  if (what === "delayed") return "scheduled";
  if (what === "dismissed") return "succeeded";
  if (states.includes(how as StateName)) return how as StateName;
  switch (how) {
    case "lost":
    case "timeout": return "failed";
    case "snoozed":
    case "released": return "scheduled";
  }
  return "running";
}

/** The index of the row at a height, or -1. */
export function rowAt(rows: readonly TimeRow[], y: number): number {
  let lo = 0;
  let hi = rows.length - 1;
  while (lo < hi) {
    const mid = (lo + hi + 1) >> 1;
    if (rows[mid]!.top <= y) lo = mid;
    else hi = mid - 1;
  }
  const r = rows[lo];
  return r && y >= r.top && y < r.top + r.height ? lo : -1;
}
