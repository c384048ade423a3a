// Gives the cards of one screen their places.
import { depthsOf } from "./fold.ts";
import { bounds, CARD_H, CARD_W, ROW_PX, SUCCEEDED, type Card, type Edge } from "./graph.ts";
import { breaksOf, roughWidth } from "./names.ts";

/** The least width of a card, which has room for a count and a duration: with few jobs, and with so many that counts are long. */
const MIN_CARD_PX = 128;
const MIN_LARGE_CARD_PX = 148;
/** The space on each side of a card's text. */
export const CARD_PADDING_PX = 9;
/** The gap between columns: without a long mark of an edge in it, and with one. */
const GAP_PX = 36;
const WIDE_GAP_PX = 68;
/** A picture with few columns gives its cards more than the least width, as long as it stays this narrow. */
const NARROW_PICTURE_PX = 900;
/** The room on a fold for the arrow that shows that it opens. */
export const FOLD_ARROW_PX = 9;
/** The distance from one row of cards to the next, in a high picture. */
const TIGHT_ROW_PX = CARD_H + 16;
/** The space between a box and its contents. */
const BOX_PADDING_PX = { side: 12, top: 0.35 * ROW_PX, bottom: 0.15 * ROW_PX };
/** Cards without edges form a grid. It gets up to so many columns to stay within so many rows. */
const GRID = { columns: 6, rows: 6 };

/** The width of a card that has a label on two lines at most. */
export function widthFor(label: string): number {
  return 2 * CARD_PADDING_PX + Math.min(roughWidth(label), ...breaksOf(label).map((lines) => Math.max(...lines.map(roughWidth))));
}

/** Whether an edge shows a condition, or a number that is too long for the usual gap. */
function hasLongMark(e: Edge): boolean {
  return e.on > SUCCEEDED || e.size >= 1000;
}

function columnWidth(cards: readonly Card[], columnCount: number): number {
  const least = Math.max(cards.some((c) => c.size >= 10) ? MIN_LARGE_CARD_PX : MIN_CARD_PX, NARROW_PICTURE_PX / columnCount - GAP_PX);
  return Math.ceil(Math.min(CARD_W, Math.max(least, ...cards.map((c) => widthFor(c.label) + (c.folded ? FOLD_ARROW_PX : 0)))));
}

/** Sets the rectangle of each box to fit around its contents. A box comes before the cards in it. */
function fitBoxes(cards: readonly Card[]): void {
  const contents = cards.map((): Card[] => []);
  const { side, top, bottom } = BOX_PADDING_PX;
  for (const card of cards.toReversed()) {
    if (card.isBox) {
      const r = bounds(contents[card.index]!);
      Object.assign(card, { x: r.x - side, y: r.y - top, w: r.w + 2 * side, h: r.h + top + bottom });
    }
    contents[card.box]?.push(card);
  }
}

/** Keeps the engine's arrangement, but makes the cards as narrow as their labels allow, and closes the gaps between them. */
export function tighten(cards: readonly Card[], edges: readonly Edge[]): void {
  fitBoxes(cards);
  const plain = cards.filter((c) => !c.isBox);
  // A mark stands behind the last column before its edge's target.
  const marksAt = edges.filter(hasLongMark).map((e) => Math.max(...plain.map((c) => c.x + c.w).filter((end) => end <= cards[e.to]!.x)));
  const columnCount = new Set(plain.map((c) => Math.round(c.x))).size;
  let columnEnd = -Infinity;
  const newX = rescaleAxis(cards.flatMap((c) => [c.x, c.x + c.w]), (from, to) => {
    const column = plain.filter((c) => c.x < (from + to) / 2 && (from + to) / 2 < c.x + c.w);
    if (column.length === 0) return Math.min(to - from, marksAt.some((x) => x > columnEnd - 1 && x < from + 1) ? WIDE_GAP_PX : GAP_PX);
    columnEnd = to;
    return (to - from) * columnWidth(column, columnCount) / CARD_W;
  });
  const newY = rescaleAxis(cards.flatMap((c) => [c.y, c.y + c.h]), (from, to) => (
    plain.some((c) => c.y < to - 1 && from + 1 < c.y + c.h) ? to - from : Math.min(to - from, BOX_PADDING_PX.top)));
  for (const c of plain) Object.assign(c, { x: newX(c.x), y: newY(c.y), w: newX(c.x + c.w) - newX(c.x) });
  fitBoxes(cards);
}

/** Gives each interval between the points a new length, from left to right. It returns the new place of each point. */
function rescaleAxis(points: readonly number[], lengthOf: (from: number, to: number) => number): (point: number) => number {
  const sorted = [...new Set(points)].toSorted((a, b) => a - b);
  const places = new Map<number, number>();
  let place = 0;
  for (const [i, point] of sorted.entries()) {
    if (i > 0) place += lengthOf(sorted[i - 1]!, point);
    places.set(point, place);
  }
  return (point) => places.get(point)!;
}

/** Puts cards into columns, so that all edges lead to the right. The edges must have no cycle, and boxes must enclose all cards. */
export function arrangeInColumns(cards: readonly Card[], edges: readonly Edge[]): void {
  const before = cards.map((): number[] => []);
  const after = cards.map((): number[] => []);
  for (const e of edges) {
    before[e.to]!.push(e.from);
    after[e.from]!.push(e.to);
  }
  const depths = depthsOf(cards.length, edges)!;
  const columns = Array.from({ length: Math.max(...depths) + 1 }, (): number[] => []);
  const loose: number[] = [];
  for (const { index } of cards.filter((c) => !c.isBox)) {
    if (before[index]!.length > 0) columns[depths[index]!]!.push(index);
    // A card that waits for nothing moves up to the first that waits for it.
    else if (after[index]!.length > 0) columns[Math.min(...after[index]!.map((to) => depths[to]!)) - 1]!.push(index);
    else loose.push(index);
  }
  const rows = rowsOf(columns, before, after);
  const firstFreeRow = Math.max(...columns.map((column) => column.length));
  const gridColumns = Math.min(GRID.columns, Math.max(columns.length, Math.ceil(loose.length / GRID.rows)));
  loose.forEach((card, i) => {
    columns[i % gridColumns] ??= [];
    columns[i % gridColumns]!.push(card);
    rows[card] = firstFreeRow + Math.floor(i / gridColumns);
  });
  const hasMark = new Set(edges.filter(hasLongMark).map((e) => e.to));
  const pitch = Math.max(...rows) < GRID.rows - 1 ? ROW_PX : TIGHT_ROW_PX;
  let x = 0;
  for (const [rank, column] of columns.entries()) {
    const w = columnWidth(column.map((card) => cards[card]!), columns.length);
    for (const card of column) Object.assign(cards[card]!, { rank, x, y: rows[card]! * pitch, w, h: CARD_H });
    x += w + (columns[rank + 1]?.some((card) => hasMark.has(card)) ? WIDE_GAP_PX : GAP_PX);
  }
  fitBoxes(cards);
}

/** The row of each card. Each comes as close to its neighbours as the others in its column allow. */
function rowsOf(columns: readonly number[][], before: readonly number[][], after: readonly number[][]): number[] {
  const height = Math.max(...columns.map((column) => column.length));
  const rows = before.map(() => 0);
  for (const column of columns) column.forEach((card, i) => { rows[card] = i + (height - column.length) / 2; });
  for (const neighbours of [before, after, before, after, before]) {
    const preferredRow = (i: number): number => (neighbours[i]!.length === 0 ? rows[i]! : neighbours[i]!.reduce((sum, n) => sum + rows[n]!, 0) / neighbours[i]!.length);
    for (const column of neighbours === before ? columns : columns.toReversed()) {
      column.sort((a, b) => preferredRow(a) - preferredRow(b));
      // The mean of pushing the cards down and of pushing them up keeps them a row apart.
      const down = column.map(preferredRow);
      const up = [...down];
      for (let i = 1; i < column.length; i++) down[i] = Math.max(down[i]!, down[i - 1]! + 1);
      for (let i = column.length - 2; i >= 0; i--) up[i] = Math.min(up[i]!, up[i + 1]! - 1);
      column.forEach((card, i) => { rows[card] = Math.max(i, Math.min(height - column.length + i, Math.round(down[i]! + up[i]! + 1e-6) / 2)); });
    }
  }
  return rows;
}
