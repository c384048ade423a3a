// The ways of edges: straight through columns, between the cards, and curved
// only in the room between columns. An edge avoids cards and the boxes in which
// neither of its ends lies.
import { CARD_H, SUCCEEDED, type Edge, type Graph, type Rect } from "./graph.ts";

/** A horizontal part of an edge's route. The route curves from each segment to the next. */
export interface Segment {
  from: number;
  to: number;
  y: number;
}

const CLEARANCE_PX = 6; // least distance to what is passed by
const MARGIN_PX = 12; // further distance, where there is room for it
const BOX_TITLE_PX = 32; // height of a box's title
export const ARROW_HEAD_PX = 7; // length of an arrow's head

interface Column {
  left: number;
  right: number;
  cards: [top: number, bottom: number][];
  boxes: number[];
}

/** Finds the route of every edge. rects[i] is the place of card i. */
export function routeEdges(g: Graph, rects: readonly Rect[]): Segment[][] {
  const columns = columnsOf(g, rects);
  const free = new Map<string, [number, number][]>();
  return g.edges.map((e) => {
    const start: Segment = { from: right(rects[e.from]!), to: right(rects[e.from]!), y: portY(g, rects, e.from) };
    const end: Segment = { from: rects[e.to]!.x - ARROW_HEAD_PX, to: rects[e.to]!.x - ARROW_HEAD_PX, y: portY(g, rects, e.to) };
    if (end.to <= start.from) return [start, end];
    const around = new Set([...withEnclosingBoxes(g, e.from), ...withEnclosingBoxes(g, e.to)]);
    const common = withEnclosingBoxes(g, g.cards[e.from]!.box).find((b) => withEnclosingBoxes(g, g.cards[e.to]!.box).includes(b));
    const key = [...around].filter((n) => g.cards[n]!.isBox).join(",");
    const passed: { column: Column; open: [number, number][] }[] = [];
    for (let i = firstColumnFrom(columns, start.from); i < columns.length && columns[i]!.right <= end.to; i++) {
      const name = `${i}|${key}`;
      let open = free.get(name);
      if (!open) free.set(name, open = gaps(columns[i]!, rects, around, common));
      passed.push({ column: columns[i]!, open });
    }
    if (passed.length === 0) return [start, end];
    const heights = chooseHeights(start, end, passed);
    // Edges of one card share a track, those of others run beside it.
    const owner = g.out[e.from]!.length >= g.into[e.to]!.length ? e.from : e.to;
    const track = ((owner * 7) % 5 - 2) * 1.5;
    const segments = [start];
    passed.forEach(({ column }, i) => {
      const y = heights[i]! + (heights[i] === start.y || heights[i] === end.y ? 0 : track);
      const last = segments[segments.length - 1]!;
      if (i > 0 && last.y === y) last.to = column.right + 4;
      else segments.push({ from: column.left - 4, to: column.right + 4, y });
    });
    segments.push(end);
    return segments;
  });
}

/** Height at which edges leave and enter a card. */
export function portY(g: Graph, rects: readonly Rect[], n: number): number {
  const r = rects[n]!;
  return r.y + (g.cards[n]!.isBox ? r.h : Math.min(r.h, CARD_H)) / 2;
}

function right(r: Rect): number {
  return r.x + r.w;
}

/** A card and the boxes around it. */
function withEnclosingBoxes(g: Graph, n: number): number[] {
  const out: number[] = [];
  for (; n >= 0; n = g.cards[n]!.box) out.push(n);
  return out;
}

function columnsOf(g: Graph, rects: readonly Rect[]): Column[] {
  const byLeft = new Map<number, Column>();
  g.cards.forEach((c, i) => {
    if (c.isBox) return;
    const r = rects[i]!;
    const left = Math.round(r.x);
    let column = byLeft.get(left);
    if (!column) byLeft.set(left, column = { left: r.x, right: right(r), cards: [], boxes: [] });
    column.right = Math.max(column.right, right(r));
    column.cards.push([r.y - CLEARANCE_PX, r.y + r.h + CLEARANCE_PX]);
  });
  const columns = [...byLeft.values()].sort((a, b) => a.left - b.left);
  g.cards.forEach((c, i) => {
    if (!c.isBox) return;
    for (let n = firstColumnFrom(columns, rects[i]!.x); n < columns.length && columns[n]!.left < right(rects[i]!); n++) columns[n]!.boxes.push(i);
  });
  return columns;
}

/** The first column that begins at x or later. */
function firstColumnFrom(columns: readonly Column[], x: number): number {
  let lo = 0;
  let hi = columns.length;
  while (lo < hi) {
    const mid = (lo + hi) >> 1;
    if (columns[mid]!.left < x) lo = mid + 1;
    else hi = mid;
  }
  return lo;
}

/** Where an edge may pass a column, from the top down. */
function gaps(column: Column, rects: readonly Rect[], around: ReadonlySet<number>, common: number | undefined): [number, number][] {
  const blocked: [number, number][] = [...column.cards];
  for (const b of column.boxes) {
    const r = rects[b]!;
    blocked.push(around.has(b) ? [r.y - 2, r.y + BOX_TITLE_PX] : [r.y - CLEARANCE_PX, r.y + r.h + CLEARANCE_PX]);
  }
  let top = -Infinity;
  let bottom = Infinity;
  if (common !== undefined) {
    top = rects[common]!.y + BOX_TITLE_PX;
    bottom = rects[common]!.y + rects[common]!.h - 3;
  }
  blocked.sort((a, b) => a[0] - b[0]);
  const open: [number, number][] = [];
  let from = top;
  for (const [a, b] of blocked) {
    if (a > from) open.push([from, Math.min(a, bottom)]);
    from = Math.max(from, b);
    if (from >= bottom) break;
  }
  if (from < bottom) open.push([from, bottom]);
  return open.map(([a, b]) => {
    const margin = Math.min(MARGIN_PX, (b - a) / 2);
    return [a + margin, b - margin];
  });
}

/** Chooses the heights at which the columns are passed: little up and down, few bends. */
function chooseHeights(start: Segment, end: Segment, passed: readonly { column: Column; open: [number, number][] }[]): number[] {
  let heights = [start.y];
  let costs = [0];
  const back: { heights: number[]; from: number[] }[] = [];
  const cost = (a: number, b: number): number => (Math.abs(a - b) < 0.5 ? 0 : Math.abs(a - b) + 14);
  for (const { column, open } of passed) {
    const t = (column.left + column.right - 2 * start.from) / 2 / Math.max(1, end.to - start.from);
    const next = candidateHeights(open, [start.y, end.y, start.y + t * (end.y - start.y), ...heights.slice(0, 4)]);
    const from: number[] = [];
    const nextCosts = next.map((y) => {
      let best = Infinity;
      let via = 0;
      heights.forEach((h, i) => {
        const c = costs[i]! + cost(h, y);
        if (c < best) [best, via] = [c, i];
      });
      from.push(via);
      return best;
    });
    back.push({ heights: next, from });
    heights = next;
    costs = nextCosts;
  }
  let bestIndex = 0;
  costs.forEach((c, i) => {
    if (c + cost(heights[i]!, end.y) < costs[bestIndex]! + cost(heights[bestIndex]!, end.y)) bestIndex = i;
  });
  const out: number[] = [];
  for (const step of back.reverse()) {
    out.push(step.heights[bestIndex]!);
    bestIndex = step.from[bestIndex]!;
  }
  return out.reverse();
}

/** The free heights that are nearest to the wanted ones, above and below each. */
function candidateHeights(open: readonly [number, number][], wishes: readonly number[]): number[] {
  const out: number[] = [];
  const add = (y: number): void => {
    if (!out.includes(y)) out.push(y);
  };
  for (const y of wishes) {
    let over: number | undefined;
    let under: number | undefined;
    for (const [top, bottom] of open) {
      if (y >= top && y <= bottom) over = under = y;
      else if (bottom < y) over = bottom;
      else if (under === undefined) under = top;
    }
    if (over !== undefined) add(over);
    if (under !== undefined) add(under);
  }
  if (out.length === 0) add(wishes[0]!);
  return out;
}

const n = (v: number): string => String(Math.round(v * 10) / 10);

/** The route as the d of an SVG path. In a fan, the long edges share one vertical line, so that they do not merge into a wedge. */
export function pathOf(segments: readonly Segment[], fan = false): string {
  const first = segments[0]!;
  let d = `M${n(first.from)} ${n(first.y)}`;
  let last = first;
  for (const l of segments.slice(1)) {
    if (l.y === last.y) d += `H${n(l.from)}`;
    else if (l.from < last.to) d += `C${n(last.to + 60)} ${n(last.y)} ${n(l.from - 60)} ${n(l.y)} ${n(l.from)} ${n(l.y)}`;
    else if (fan && Math.abs(l.y - last.y) > 150) {
      const mid = (last.to + l.from) / 2;
      const turn = l.y > last.y ? 14 : -14;
      d += `H${n(mid - 14)}Q${n(mid)} ${n(last.y)} ${n(mid)} ${n(last.y + turn)}V${n(l.y - turn)}Q${n(mid)} ${n(l.y)} ${n(mid + 14)} ${n(l.y)}H${n(l.from)}`;
    } else {
      const mid = (last.to + l.from) / 2;
      d += `C${n(mid)} ${n(last.y)} ${n(mid)} ${n(l.y)} ${n(l.from)} ${n(l.y)}`;
    }
    if (l.to > l.from) d += `H${n(l.to)}`;
    last = l;
  }
  return d;
}

/** The head of the arrow at the end of a way. */
export function headOf(segments: readonly Segment[]): string {
  const end = segments[segments.length - 1]!;
  return `M${n(end.to - 1)} ${n(end.y - 4)}L${n(end.to + ARROW_HEAD_PX)} ${n(end.y)}L${n(end.to - 1)} ${n(end.y + 4)}Z`;
}

export interface Point {
  x: number;
  y: number;
}

/** The room that a label takes, with its margin. */
const LABEL_PX = { w: 56, h: 20 };
/** The heights along a curve at which its label may stand, the preferred one first. */
const LABEL_SHARES = [0.5, 0.75, 0.25, 1, 0];

/**
 * Where the label of each edge stands, if it has one. A label is on the last curve of its edge, next to the card whose start it
 * describes. It avoids the other labels, and the curves of edges with another condition or size. If all labels of a card's
 * incoming edges would be equal, only the shortest of those edges has one.
 */
export function placeLabels(edges: readonly Edge[], ways: readonly Segment[][]): (Point | undefined)[] {
  const curves = ways.flatMap((way, i) => way.slice(1).map((b, k) => ({ edge: edges[i]!, a: way[k]!, b })));
  const placed: Point[] = [];
  const labelledInto = new Map<number, number[]>();
  edges.forEach((e, i) => {
    if (e.on > SUCCEEDED || e.size > 1) labelledInto.set(e.to, [...labelledInto.get(e.to) ?? [], i]);
  });
  return edges.map((e, i) => {
    const siblings = labelledInto.get(e.to) ?? [];
    if (!siblings.includes(i)) return undefined;
    const sharesLabel = e.size <= 1 && siblings.every((k) => edges[k]!.on === e.on && edges[k]!.size <= 1);
    if (sharesLabel && i !== siblings.reduce((a, b) => (ways[b]![0]!.from > ways[a]![0]!.from ? b : a))) return undefined;
    const [from, to] = ways[i]!.slice(-2) as [Segment, Segment];
    const x = Math.max((from.to + to.from) / 2, to.from - LABEL_PX.w / 2);
    const labels = placed.filter((p) => Math.abs(p.x - x) < LABEL_PX.w);
    const others = curves.filter((c) => (c.edge.on !== e.on || c.edge.size !== e.size) && c.a.to < to.from && c.b.from > from.to);
    const heights = LABEL_SHARES.map((share) => from.y + share * (to.y - from.y));
    const costs = heights.map((y) => {
      const overlap = labels.reduce((sum, p) => sum + Math.max(0, LABEL_PX.h - Math.abs(p.y - y)), 0);
      return others.reduce((sum, { a, b }) => sum + Math.max(0, 1.5 * LABEL_PX.h - Math.abs((a.y + b.y) / 2 - y)), 100 * overlap);
    });
    placed.push({ x, y: heights[costs.indexOf(Math.min(...costs))]! });
    return placed.at(-1);
  });
}

/** The rectangle in which a way lies. */
export function wayBounds(segments: readonly Segment[]): Rect {
  let top = Infinity;
  let bottom = -Infinity;
  for (const l of segments) {
    top = Math.min(top, l.y);
    bottom = Math.max(bottom, l.y);
  }
  const x = segments[0]!.from;
  return { x, y: top - 5, w: segments[segments.length - 1]!.to + ARROW_HEAD_PX - x, h: bottom - top + 10 };
}
