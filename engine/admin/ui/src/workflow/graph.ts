// The graph as the page draws it: cards and edges with their places in pixels, and queries about its structure.
// It knows nothing of the states of the nodes.
import { isRecord, kindLabel } from "../format.ts";
import type { GraphResponse, LineageResponse, Target } from "../gen/api.ts";
import { differences, noDifference, type Difference } from "./names.ts";

/** Pixels of a column and a row of the engine's layout, and of a card in them. */
export const COLUMN_PX = 272;
export const ROW_PX = 92;
export const CARD_W = 0.74 * COLUMN_PX;
export const CARD_H = 0.7 * ROW_PX;

/** Outcome bits of an edge's condition. */
export const SUCCEEDED = 1;
export const FAILED = 2;
export const CANCELLED = 4;
export const SKIPPED = 8;

/** The condition of an edge that only ties a batch to its member. Only a graph of ancestors and descendants has such edges. */
export const MEMBER = 0;

export interface Rect {
  x: number; // left
  y: number; // top
  w: number;
  h: number;
}

export interface Card extends Rect {
  /** Its index in Graph.cards. In the whole graph, that is also the engine's number of its group of nodes. */
  index: number;
  /** The index of the box that contains the card, or -1. */
  box: number;
  /** Drawn around what is in it. */
  isBox: boolean;
  isBatch: boolean;
  label: string;
  /** Where the label differs from those of all other cards. */
  differs: Difference;
  kind: string;
  /** The other run, if the card is a wait for one. */
  target?: Target | undefined;
  rank: number;
  /** Number of the node, where the card stands for one; else 0. */
  node: number;
  /** First and last number of its nodes; the first names the card in addresses. */
  first: number;
  last: number;
  /** Nodes it stands for. */
  size: number;
  /** It is not drawn, since its jobs are Heddle's own. */
  hidden?: boolean;
  /** The whole name, if the label may be only a part of it. */
  fullName?: string;
  /** It stands for several cards, and opens a screen with them. With isBatch, it is one collapsed batch. */
  folded?: boolean;
}

export interface Edge {
  from: number;
  to: number;
  on: number;
  size: number;
}

export interface Graph {
  cards: Card[];
  edges: Edge[];
  /** Edges out of and into each card, by place in edges. */
  out: number[][];
  into: number[][];
  /** Cards that stand in each box. */
  inside: number[][];
  /** How far groups were merged: "", "rank and kind", "rank", or "batch" if the stages are omitted. */
  merged: string;
  groups: number;
}

/** Makes a graph of the engine's answer. */
export function graphOf(answer: GraphResponse): Graph {
  const cards = (answer.cards ?? []).map((c, i): Card => ({
    index: c.group ?? i,
    box: c.box ?? 0,
    isBox: false,
    isBatch: c.isBatch ?? false,
    label: (c.label === c.kind || c.label === "…" ? kindLabel(c.kind) : "") || (c.label ?? ""),
    differs: noDifference,
    kind: c.kind ?? "",
    target: c.target,
    rank: c.rank ?? 0,
    node: c.node ?? 0,
    first: c.firstNode ?? 0,
    last: c.lastNode ?? 0,
    size: c.size ?? 1,
    ...rectAround((c.x ?? 0) * COLUMN_PX, (c.y ?? 0) * ROW_PX, (c.width ?? 0) * COLUMN_PX, (c.height ?? 0) * ROW_PX),
  }));
  for (const c of cards) {
    if (c.box >= 0 && cards[c.box]) cards[c.box]!.isBox = true;
  }
  for (const c of cards) {
    if (!c.isBox) Object.assign(c, rectAround(c.x + c.w / 2, c.y + c.h / 2, CARD_W, CARD_H));
  }
  const edges = (answer.edges ?? []).map((e) => ({ from: e.from ?? 0, to: e.to ?? 0, on: e.on || SUCCEEDED, size: e.size ?? 1 }));
  return buildGraph(cards, edges, answer.merged ?? "", answer.groups ?? cards.length);
}

/** Makes a graph of one node's ancestors and descendants, with a card for each node. */
export function lineageGraph(answer: LineageResponse): Graph {
  const place = new Map<number, number>();
  const cards = (answer.nodes ?? []).map((n, i): Card => {
    place.set(n.node ?? 0, i);
    return {
      index: i, box: -1, isBox: false, isBatch: n.isBatch ?? false, hidden: isRecord(n) && n.state !== "STATE_FAILED" && Boolean(n.distance),
      label: n.name || kindLabel(n.kind) || `${n.isBatch ? "batch" : "node"} ${n.node ?? 0}`, differs: noDifference, kind: n.kind ?? "",
      rank: n.distance ?? 0, node: n.node ?? 0, first: n.node ?? 0, last: n.node ?? 0, size: 1,
      ...rectAround((n.x ?? 0) * COLUMN_PX, (n.y ?? 0) * ROW_PX, CARD_W, CARD_H),
    };
  });
  const edges: Edge[] = [];
  for (const e of answer.edges ?? []) {
    const from = place.get(e.parent ?? 0);
    const to = place.get(e.child ?? 0);
    if (from !== undefined && to !== undefined) edges.push({ from, to, on: e.on ?? MEMBER, size: 1 });
  }
  return buildGraph(cards, withContinuationsOfBatches(cards, edges), "", cards.length);
}

/** In a lineage, a batch comes before its member. What waits for the batch waits for the member too, so those edges start at the member. */
function withContinuationsOfBatches(cards: readonly Card[], edges: readonly Edge[]): Edge[] {
  const centre = cards.findIndex((c) => c.rank === 0);
  const around = new Set([centre]);
  for (const inner of around) {
    for (const e of edges) if (e.on === MEMBER && e.to === inner) around.add(e.from);
  }
  return edges.map((e) => (around.has(e.from) && cards[e.to]!.rank > 0 ? { ...e, from: centre } : e));
}

function rectAround(cx: number, cy: number, w: number, h: number): Rect {
  return { x: cx - w / 2, y: cy - h / 2, w, h };
}

export function buildGraph(cards: Card[], edges: Edge[], merged: string, groups: number): Graph {
  const lists = (): number[][] => cards.map(() => []);
  const g: Graph = { cards, edges, out: lists(), into: lists(), inside: lists(), merged, groups };
  edges.forEach((e, i) => {
    g.out[e.from]?.push(i);
    g.into[e.to]?.push(i);
  });
  differences(cards.map((c) => c.label)).forEach((d, i) => { cards[i]!.differs = d; });
  for (const c of cards) if (c.box >= 0) g.inside[c.box]?.push(c.index);
  return g;
}

/** The card whose first node has this number. */
export function cardByFirst(g: Graph, first: number): Card | undefined {
  return g.cards.find((c) => c.first === first);
}

/** The smallest rectangle that contains all these rectangles. */
export function bounds(rects: readonly Rect[]): Rect {
  let x = Infinity, y = Infinity, right = -Infinity, bottom = -Infinity;
  for (const r of rects) {
    x = Math.min(x, r.x);
    y = Math.min(y, r.y);
    right = Math.max(right, r.x + r.w);
    bottom = Math.max(bottom, r.y + r.h);
  }
  return rects.length === 0 ? { x: 0, y: 0, w: 1, h: 1 } : { x, y, w: right - x, h: bottom - y };
}

/** The cards before or after a card, without the card itself. A box starts before its contents, and ends after them. */
export function reachableCards(g: Graph, start: number, way: "up" | "down"): Set<number> {
  // Event 2n is the start of card n, 2n + 1 its end.
  const seen = new Set<number>();
  const queue: number[] = [];
  const visit = (event: number): void => {
    if (!seen.has(event)) {
      seen.add(event);
      queue.push(event);
    }
  };
  visit(way === "down" ? 2 * start : 2 * start + 1);
  for (let event = queue.pop(); event !== undefined; event = queue.pop()) {
    const n = event >> 1;
    const isEnd = (event & 1) === 1;
    const box = g.cards[n]!.box;
    if (way === "down") {
      if (isEnd) {
        for (const e of g.out[n]!) visit(2 * g.edges[e]!.to);
        if (box >= 0) visit(2 * box + 1);
      } else {
        visit(2 * n + 1);
        for (const m of g.inside[n]!) visit(2 * m);
      }
    } else if (isEnd) {
      visit(2 * n);
      for (const m of g.inside[n]!) visit(2 * m + 1);
    } else {
      for (const e of g.into[n]!) visit(2 * g.edges[e]!.from + 1);
      if (box >= 0) visit(2 * box);
    }
  }
  const cards = new Set<number>();
  for (const event of seen) cards.add(event >> 1);
  cards.delete(start);
  return cards;
}

export type Arrow = "ArrowLeft" | "ArrowRight" | "ArrowUp" | "ArrowDown";

/** Where an arrow key leads from a card: left and right along edges, or into and
 *  out of a box; up and down to what is next in the column. */
export function cardInDirection(g: Graph, from: number, key: Arrow): number | undefined {
  const c = g.cards[from];
  if (!c) return undefined;
  const mid = c.y + c.h / 2;
  const nearest = (groups: Iterable<number>): number | undefined => {
    let best: number | undefined;
    for (const n of groups) {
      if (n === from) continue;
      if (best === undefined || Math.abs(midY(g, n) - mid) < Math.abs(midY(g, best) - mid)) best = n;
    }
    return best;
  };
  switch (key) {
    case "ArrowRight": {
      const next = nearest(g.out[from]!.map((e) => g.edges[e]!.to));
      if (next !== undefined) return next;
      if (c.isBox) return nearest(g.inside[from]!.filter((n) => g.into[n]!.length === 0)) ?? nearest(g.inside[from]!);
      return c.box >= 0 ? cardInDirection(g, c.box, key) : undefined;
    }
    case "ArrowLeft": {
      const next = nearest(g.into[from]!.map((e) => g.edges[e]!.from));
      return next ?? (c.box >= 0 ? c.box : undefined);
    }
    default: {
      const down = key === "ArrowDown";
      if (c.isBox && down) {
        const first = [...g.inside[from]!].sort((a, b) => g.cards[a]!.x - g.cards[b]!.x || g.cards[a]!.y - g.cards[b]!.y)[0];
        if (first !== undefined) return first;
      }
      let best: number | undefined;
      let leastDistance = Infinity;
      for (const o of g.cards) {
        if (o.index === from || isInBox(g, from, o.index) || isInBox(g, o.index, from)) continue;
        const dy = (o.y + o.h / 2 - mid) * (down ? 1 : -1);
        if (dy <= 1) continue;
        const gapX = Math.max(0, Math.max(o.x, c.x) - Math.min(o.x + o.w, c.x + c.w));
        const distance = dy + 3 * gapX + (o.box === c.box ? 0 : 40);
        if (distance < leastDistance) [leastDistance, best] = [distance, o.index];
      }
      if (best === undefined && !down && c.box >= 0) return c.box;
      return best;
    }
  }
}

function midY(g: Graph, n: number): number {
  return g.cards[n]!.y + g.cards[n]!.h / 2;
}

/** Whether a card has the corresponding jobs of several batches, its items. */
export function isStage(g: Graph, card: Card): boolean {
  return !card.isBatch && (g.cards[card.box]?.size ?? 1) > 1;
}

/** Whether card n lies in box b, at any depth. */
export function isInBox(g: Graph, n: number, b: number): boolean {
  for (let box = g.cards[n]?.box ?? -1; box >= 0; box = g.cards[box]!.box) if (box === b) return true;
  return false;
}

/** The condition of an edge in a word; "" for success, which goes without saying. */
export function conditionWord(on: number): string {
  switch (on) {
    case MEMBER:
    case SUCCEEDED: return "";
    case FAILED: return "failed";
    case CANCELLED: return "cancelled";
    case SKIPPED: return "skipped";
    case SUCCEEDED | FAILED | CANCELLED: return "finished";
    case SUCCEEDED | FAILED | CANCELLED | SKIPPED: return "always";
  }
  return outcomesOf(on).join(" or ");
}

/** The outcomes on which an edge fires. */
export function outcomesOf(on: number): ("succeeded" | "failed" | "cancelled" | "skipped")[] {
  const all = [[SUCCEEDED, "succeeded"], [FAILED, "failed"], [CANCELLED, "cancelled"], [SKIPPED, "skipped"]] as const;
  return all.filter(([bit]) => (on & bit) !== 0).map(([, word]) => word);
}
