// One screen of a graph: all of it, or the inside of a fold, as a graph of its own.
import { arrangeInColumns, tighten, widthFor } from "./arrange.ts";
import { depthsOf, edgesBetween, fold, MAX_UNFOLDED_CARDS, withContents, type Unit } from "./fold.ts";
import { buildGraph, CARD_W, type Card, type Graph } from "./graph.ts";
import { abridged, sharedHead, withoutShared } from "./names.ts";

export interface Level {
  graph: Graph;
  /** For each of its cards, the groups of the whole graph that it shows. A fold has several, with each box before its contents. */
  groupsByCard: number[][];
  /** What the labels leave out, because all names begin with it. */
  head: string;
}

/** A part of a graph: some of its cards, around one that shares no fold. Undefined stands for all cards, and for none. */
export interface GraphPart {
  cards: ReadonlySet<number> | undefined;
  kept: number | undefined;
}

export const wholeGraph: GraphPart = { cards: undefined, kept: undefined };

/** A name that is too long even for the widest card is cut to this width. */
const ABRIDGED_NAME_PX = 160;

function shownIn(g: Graph, part: GraphPart): (card: number) => boolean {
  return (card) => !g.cards[card]!.hidden && (part.cards?.has(card) ?? true);
}

function outermost(g: Graph, part: GraphPart): number[] {
  return g.cards.filter((c) => c.box < 0).map((c) => c.index).filter(shownIn(g, part));
}

/** All cards of a part, without folds. */
export function unfolded(g: Graph, part: GraphPart): Level {
  return withoutFolds(g, part, outermost(g, part));
}

/** The first screen of a part. */
export function topLevel(g: Graph, part: GraphPart): Level {
  return levelOf(g, part, outermost(g, part));
}

/** The screen with some cards that are directly in the same box. */
function levelOf(g: Graph, part: GraphPart, cards: readonly number[]): Level {
  const isShown = shownIn(g, part);
  const all = cards.flatMap((card) => withContents(g, card, isShown));
  if (all.filter((card) => !g.cards[card]!.isBox).length <= MAX_UNFOLDED_CARDS) return withoutFolds(g, part, cards);
  if (cards.length === 1) return levelOf(g, part, g.inside[cards[0]!]!.filter(isShown));
  const units = fold(g, cards, isShown, part.kept);
  if (!units) return withoutFolds(g, part, cards);
  const groups = units.map((unit) => unit.cards.flatMap((card) => withContents(g, card, isShown)));
  return build(g, units.map((unit, i) => cardOfUnit(g, unit, groups[i]!)), groups, false);
}

function withoutFolds(g: Graph, part: GraphPart, cards: readonly number[]): Level {
  const all = cards.flatMap((card) => withContents(g, card, shownIn(g, part))).toSorted((a, b) => a - b);
  const boxes = new Set(all.map((card) => g.cards[card]!.box));
  const groups = all.map((card) => [card]);
  // The engine's arrangement is made for the whole graph, but only it can place boxes.
  const keepsPlaces = all.length === g.cards.length || boxes.size > 1 || !depthsOf(all.length, edgesBetween(g, groups));
  return build(g, all.map((card) => ({ ...g.cards[card]!, isBox: boxes.has(card) })), groups, keepsPlaces);
}

function cardOfUnit(g: Graph, unit: Unit, groups: readonly number[]): Card {
  const first = g.cards[unit.cards[0]!]!;
  if (groups.length === 1) return { ...first, isBox: false };
  const cards = groups.map((group) => g.cards[group]!);
  return {
    ...first, label: unit.name, folded: true, isBox: false, isBatch: unit.cards.length === 1, kind: "", target: undefined, node: 0,
    first: Math.min(...cards.map((c) => c.first)), last: Math.max(...cards.map((c) => c.last)),
    size: cards.reduce((sum, c) => sum + (c.isBox ? 0 : c.size), 0),
  };
}

/** Makes a level of cards that still have the indexes of the whole graph. It adds the boxes that are around all of them. */
function build(g: Graph, own: readonly Card[], ownGroups: readonly number[][], keepsPlaces: boolean): Level {
  const around: Card[] = [];
  for (let box = own[0]?.box ?? -1; box >= 0; box = g.cards[box]!.box) around.unshift(g.cards[box]!);
  const indexOf = new Map([...around, ...own].map((c, i) => [c.index, i]));
  const cards = [...around, ...own].map((c, index): Card => ({ ...c, index, box: indexOf.get(c.box) ?? -1, fullName: c.label }));
  const groupsByCard = [...around.map((c) => [c.index]), ...ownGroups];
  // The boxes around the screen are only a frame, and have no edges.
  const edges = edgesBetween(g, groupsByCard.map((groups, i) => (i < around.length ? [] : groups)));
  // The number of edges is only worth a mark if the sizes of the cards do not tell it already.
  for (const e of edges) {
    const [from, to] = [cards[e.from]!, cards[e.to]!];
    if (from.folded || to.folded || e.size === Math.max(from.size, to.size)) e.size = 1;
  }
  const head = shortenLabels(cards.filter((c) => !c.isBox));
  if (keepsPlaces) tighten(cards, edges);
  else arrangeInColumns(cards, edges);
  return { graph: buildGraph(cards, edges, g.merged, g.groups), groupsByCard, head };
}

/** Removes from the labels what all of them say, and returns the beginning that it has removed. */
function shortenLabels(cards: readonly Card[]): string {
  const whole = cards.map((c) => c.label);
  const names = withoutShared(whole);
  cards.forEach((c, i) => {
    c.label = widthFor(names[i]!) > CARD_W ? abridged(names[i]!, names, (text) => widthFor(text) <= ABRIDGED_NAME_PX) : names[i]!;
  });
  return sharedHead(whole);
}

/** A fold that has been opened. */
export interface Step {
  /** Its first node, which names it in the address. */
  first: number;
  label: string;
}

/** Opens one fold after the other, for as long as next names a card that is in one. */
export function openFolds(g: Graph, part: GraphPart, top: Level, next: (depth: number) => Card | undefined): { level: Level; trail: Step[] } {
  const trail: Step[] = [];
  for (let level = top; ;) {
    const card = next(trail.length);
    const foldIndex = level.groupsByCard.findIndex((groups) => card !== undefined && groups.length > 1 && groups.includes(card.index));
    if (foldIndex < 0) return { level, trail };
    const { first, label } = level.graph.cards[foldIndex]!;
    trail.push({ first, label });
    const groups = level.groupsByCard[foldIndex]!;
    level = levelOf(g, part, groups.filter((group) => g.cards[group]!.box === g.cards[groups[0]!]!.box));
  }
}
