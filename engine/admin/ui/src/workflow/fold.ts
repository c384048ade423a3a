// Decides which cards of a graph share a fold: first by batch, then by name. DESIGN.md explains the rule.
import { kindLabel } from "../format.ts";
import { MEMBER, reachableCards, type Edge, type Graph } from "./graph.ts";
import { partsOf, sharedStem, stemOf, trimmed, wordsOf } from "./names.ts";

/** Up to this many cards are drawn without folds. Boxes do not count. */
export const MAX_UNFOLDED_CARDS = 24;
/** A fold with a larger share of a screen's cards would hide all that is interesting, so it is opened if there is room. */
const MAX_FOLD_SHARE = 0.8;

/** What is drawn as one card: a card of the graph, a collapsed batch, or a fold of several of those. */
export interface Unit {
  /** Its cards. They are directly in the same box, and each stands for everything inside it too. */
  cards: number[];
  name: string;
}

/** For each card, the cards that come directly after it. */
type Successors = ReadonlyMap<number, ReadonlySet<number>>;

/** A card and all that is inside it, with each box before its contents. */
export function withContents(g: Graph, card: number, isShown: (card: number) => boolean): number[] {
  return [card, ...g.inside[card]!.filter(isShown).flatMap((inner) => withContents(g, inner, isShown))];
}

/** The edges between sets of cards, by the indexes of the sets. Edges that join the same two sets become one. */
export function edgesBetween(g: Graph, sets: readonly (readonly number[])[]): Edge[] {
  const setOf = new Map(sets.flatMap((cards, i) => cards.map((card) => [card, i] as const)));
  const edges = new Map<string, Edge>();
  for (const e of g.edges) {
    const [from, to] = [setOf.get(e.from), setOf.get(e.to)];
    if (from === undefined || to === undefined || from === to) continue;
    const known = edges.get(`${from} ${to}`);
    edges.set(`${from} ${to}`, { from, to, on: e.on | (known?.on ?? MEMBER), size: e.size + (known?.size ?? 0) });
  }
  return [...edges.values()];
}

/** For each of count cards, the length of the longest path that leads to it. Undefined if the edges form a cycle. */
export function depthsOf(count: number, edges: readonly Edge[]): number[] | undefined {
  const after = Array.from({ length: count }, (): number[] => []);
  const waiting = after.map(() => 0);
  for (const e of edges) {
    after[e.from]!.push(e.to);
    waiting[e.to]!++;
  }
  const depths = after.map(() => 0);
  const ready = [...after.keys()].filter((i) => waiting[i] === 0);
  for (const from of ready) {
    for (const to of after[from]!) {
      depths[to] = Math.max(depths[to]!, depths[from]! + 1);
      waiting[to]!--;
      if (waiting[to] === 0) ready.push(to);
    }
  }
  return ready.length === count ? depths : undefined;
}

/**
 * Folds cards that are directly in the same box. Two or more cards make two or more units, so opening a fold always gets
 * closer to a card. The card kept shares no fold. The result is undefined if collapsing the batches would make a cycle.
 */
export function fold(g: Graph, cards: readonly number[], isShown: (card: number) => boolean, kept?: number): Unit[] | undefined {
  const contents = cards.map((card) => withContents(g, card, isShown));
  const edges = edgesBetween(g, contents);
  const depths = depthsOf(cards.length, edges);
  if (!depths) return undefined;
  const after = new Map(cards.map((card) => [card, new Set<number>()]));
  for (const e of edges) after.get(cards[e.from]!)!.add(cards[e.to]!);
  const names = foldingNames(g, cards, edges, depths);
  const sides = sidesOf(g, cards, cards.find((_, i) => kept !== undefined && contents[i]!.includes(kept)));

  let units = cards.map((card): Unit => ({ cards: [card], name: g.cards[card]!.label }));
  for (const split of [partsOf, wordsOf]) {
    if (units.length <= MAX_UNFOLDED_CARDS) break;
    const paths = new Map(cards.map((card) => [card, split(names.get(card)!)]));
    const groups = withoutCycles(sides.flatMap((side) => firstGroups(side, paths)), paths, after);
    units = groups.map((group) => ({ cards: group, name: group.length === 1 ? g.cards[group[0]!]!.label : commonName(group.map((card) => paths.get(card)!)) }));
  }
  return units.toSorted((a, b) => a.cards[0]! - b.cards[0]!);
}

/**
 * The name by which each card is folded. A job that follows only one other, and either is named after it or has no name,
 * goes wherever that one goes. So a test stays with what it tests.
 */
function foldingNames(g: Graph, cards: readonly number[], edges: readonly Edge[], depths: readonly number[]): Map<number, string> {
  const parents = cards.map((): number[] => []);
  for (const e of edges) parents[e.to]!.push(cards[e.from]!);
  const names = new Map<number, string>();
  const labels = cards.map((card) => g.cards[card]!.label);
  for (const i of [...cards.keys()].toSorted((a, b) => depths[a]! - depths[b]!)) {
    const card = g.cards[cards[i]!]!;
    const before = parents[i]!.map((parent) => g.cards[parent]!);
    // A card of several jobs may follow several cards although each of its jobs follows only one.
    const canFollow = before.length > 0 && before.length <= card.size && ![card, ...before].some((c) => c.isBatch);
    const shared = canFollow ? commonName(before.map((c) => wordsOf(c.label))) : "";
    const hasNoName = card.label === kindLabel(card.kind) && labels.indexOf(card.label) !== labels.lastIndexOf(card.label);
    // What several parents share may be a beginning that all names have.
    const isNamedAfter = before.length === 1 ? spaced(card.label).includes(spaced(shared)) : spaced(card.label).endsWith(spaced(shared));
    const follows = shared !== "" && (hasNoName || isNamedAfter);
    names.set(card.index, (follows && commonName(before.map((c) => wordsOf(names.get(c.index)!)))) || card.label);
  }
  return names;
}

/** The words of a name with a space on both sides of each, so that only whole words match. */
function spaced(name: string): string {
  return ` ${wordsOf(name).map(trimmed).join(" ")} `;
}

/** Separates the card kept, the cards before it, and the others. */
function sidesOf(g: Graph, cards: readonly number[], kept: number | undefined): number[][] {
  if (kept === undefined) return [[...cards]];
  const before = reachableCards(g, kept, "up");
  return groupBy(cards, (card) => (card === kept ? "kept" : before.has(card)));
}

function firstGroups(cards: readonly number[], paths: ReadonlyMap<number, string[]>): number[][] {
  const groups = groupsByName(cards, paths);
  const finer = groups.flatMap((group) => (group.length > MAX_FOLD_SHARE * cards.length ? groupsByName(group, paths) : [group]));
  const best = finer.length <= MAX_UNFOLDED_CARDS ? finer : groups;
  // One side of an isolated card may be a single fold, as the screen has other units.
  const isOneSide = cards.length < paths.size;
  return isOneSide && best.length > MAX_UNFOLDED_CARDS && commonName(cards.map((card) => paths.get(card)!)) ? [[...cards]] : best;
}

/** Groups cards by the first part in which their names differ. Numbers count only if nothing else in that part does. */
function groupsByName(cards: readonly number[], paths: ReadonlyMap<number, string[]>): number[][] {
  const longest = Math.max(...cards.map((card) => paths.get(card)!.length));
  for (let i = 0; i < longest; i++) {
    for (const key of [stemOf, trimmed]) {
      const groups = groupBy(cards, (card) => key(paths.get(card)![i] ?? ""));
      if (groups.length > 1) return groups;
    }
  }
  return cards.map((card) => [card]);
}

/** Folds each group unless that would make a cycle, as db.create, app.start, db.seed would. It then tries the group's parts. */
function withoutCycles(groups: readonly number[][], paths: ReadonlyMap<number, string[]>, after: Successors): number[][] {
  const foldOf = new Map<number, number[]>();
  const leadsBack = (group: readonly number[]): boolean => {
    const own = new Set(group);
    const reached = new Set(group.flatMap((card) => [...after.get(card)!]).filter((card) => !own.has(card)));
    const seenFolds = new Set<number[]>();
    for (const card of reached) {
      if (own.has(card)) return true;
      for (const next of after.get(card)!) reached.add(next);
      const folded = foldOf.get(card);
      if (!folded || seenFolds.has(folded)) continue;
      seenFolds.add(folded);
      for (const other of folded) reached.add(other);
    }
    return false;
  };
  const tryToFold = (group: number[]): number[][] => {
    if (group.length > 1 && leadsBack(group)) return groupsByName(group, paths).flatMap(tryToFold);
    for (const card of group) foldOf.set(card, group);
    return [group];
  };
  return groups.flatMap(tryToFold);
}

/** The parts with which all names begin. Numbers that vary are left out. */
function commonName(paths: readonly string[][]): string {
  let name = "";
  for (const [i, first] of paths[0]!.entries()) {
    const parts = paths.map((path) => path[i] ?? "");
    if (parts.some((part) => trimmed(part) !== trimmed(first))) {
      return trimmed(parts.every((part) => stemOf(part) === stemOf(first)) ? name + sharedStem(parts) : name);
    }
    name += first;
  }
  return trimmed(name);
}

function groupBy<T>(items: readonly T[], key: (item: T) => unknown): T[][] {
  const groups = new Map<unknown, T[]>();
  for (const item of items) {
    const group = groups.get(key(item));
    if (group) group.push(item);
    else groups.set(key(item), [item]);
  }
  return [...groups.values()];
}
