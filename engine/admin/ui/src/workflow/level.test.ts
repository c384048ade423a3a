import assert from "node:assert/strict";
import { test } from "node:test";
import type { Card as CardMessage, CardEdge } from "../gen/api.ts";
import { depthsOf } from "./fold.ts";
import { FAILED, graphOf, isInBox, reachableCards, SUCCEEDED, type Graph, type Rect } from "./graph.ts";
import { openFolds, topLevel, unfolded, wholeGraph, type Level } from "./level.ts";
import { campaign } from "./samples.ts";

/** Builds a graph with a column and a row for each card. Cards must be added in the order of their edges, and batch by batch. */
class Builder {
  private readonly cards: CardMessage[] = [];
  private readonly edges: CardEdge[] = [];

  add(label: string, after: readonly number[] = [], more: CardMessage = {}): number {
    const group = this.cards.length;
    this.cards.push({ group, label, node: group + 1, firstNode: group + 1, lastNode: group + 1, size: 1, x: group, y: 2 * group, box: -1, ...more });
    for (const from of after) this.link(from, group, SUCCEEDED);
    return group;
  }

  link(from: number, to: number, on: number): void {
    this.edges.push({ from, to, on, size: 1 });
  }

  graph(): Graph {
    return graphOf({ cards: this.cards, edges: this.edges });
  }
}

function chain(names: readonly string[]): Graph {
  const b = new Builder();
  names.forEach((name, i) => b.add(name, i > 0 ? [i - 1] : []));
  return b.graph();
}

const top = (g: Graph): Level => topLevel(g, wholeGraph);
const labels = (level: Level): string[] => level.graph.cards.map((c) => c.label);
const edgesOf = (level: Level): string[] => level.graph.edges.map((e) => `${labels(level)[e.from]}>${labels(level)[e.to]} ${e.on}`);
const times = <T>(n: number, make: (i: number) => T): T[] => Array.from({ length: n }, (_, i) => make(i));
const letters = (i: number): string => Array.from(String(i), (digit) => "abcdefghij"[Number(digit)]).join("");
/** The screen after opening the first folds, so many times. */
const inside = (g: Graph, depth: number): Level => openFolds(g, wholeGraph, top(g), (d) => (d < depth ? g.cards[0] : undefined)).level;

test("a small graph keeps its boxes and its edges", () => {
  const g = graphOf(campaign());
  assert.deepEqual(top(g).graph.cards.map((c) => [c.label, c.box]), g.cards.map((c) => [c.label, c.box]));
  assert.deepEqual(top(g).graph.edges, g.edges);
});

test("cards fold by the first part in which their names differ", () => {
  const level = top(chain(["BAM_SORT", "BAM_INDEX", "REPORT"].flatMap((stage) => times(9, (i) => `LAB_RNASEQ.RNA.${stage}.${letters(i)}`))));
  assert.deepEqual(edgesOf(level), ["BAM_SORT>BAM_INDEX 1", "BAM_INDEX>REPORT 1"]);
  assert.equal(level.head, "LAB_RNASEQ.RNA.");
});

test("numbers in names do not keep cards apart", () => {
  assert.deepEqual(labels(top(chain([...times(15, (i) => `gatk4_ID${i}`), ...times(15, (i) => `sort_ID${20 + i}`), "merge_ID99"]))), ["gatk4", "sort", "merge"]);
});

test("names with nothing in common are not folded", () => {
  const names = times(40, letters);
  assert.deepEqual(labels(top(chain(names))), names);
});

test("a fold that would make a cycle gives way to its parts", () => {
  const level = top(chain(["db.create", "app.start", "db.seed"].flatMap((stage) => times(9, (i) => `${stage}.${letters(i)}`))));
  assert.deepEqual(labels(level), ["db.create", "app.start", "db.seed"]);
});

test("underscores separate words, and a test stays with its model", () => {
  for (const testOf of [(model: string) => `test_${model}`, (model: string) => `${model}.test`, () => "dbt.test"]) {
    const b = new Builder();
    const model = (name: string, after: number[]): number => b.add(testOf(name), [b.add(name, after, { kind: "dbt.run" })], { kind: "dbt.test" });
    const staged = ["stripe", "shop"].flatMap((source) => times(20, (i) => model(`stg_${source}__${letters(i)}`, [])));
    times(30, (i) => model(`fct_${letters(i)}`, [model(`int_${letters(i)}`, [staged[i]!, staged[i + 1]!])]));
    const g = b.graph();
    assert.deepEqual(edgesOf(top(g)), ["stg>int 1", "int>fct 1"]);
    assert.deepEqual(labels(inside(g, 1)), ["stg_stripe", "stg_shop"]);
  }
});

test("tests that the engine has merged stay with their models too", () => {
  const b = new Builder();
  for (const layer of ["stg", "int"]) b.add(`test_${layer}…`, times(15, (i) => b.add(`${layer}_${letters(i)}…`, [], { size: 9 })), { size: 135 });
  assert.deepEqual(top(b.graph()).graph.cards.map((c) => [c.label, c.size]), [["stg", 270], ["int", 270]]);
});

test("a beginning that all names have does not tie a card to its parents", () => {
  const b = new Builder();
  const parents = [b.add("LAB.TRIM"), b.add("LAB.INDEX")];
  times(30, (i) => b.add(`LAB.ALIGN.${letters(i)}`, parents, { size: 4 }));
  assert.deepEqual(labels(top(b.graph())), ["LAB.TRIM", "LAB.INDEX", "LAB.ALIGN"]);
});

test("batches collapse and keep their own edges, and only then fold by name", () => {
  const b = new Builder();
  const shops = times(30, (i) => {
    const box = b.add(`shop ${i}`, [], { isBatch: true });
    b.add("store", [b.add("fetch", [], { box })], { box });
    return box;
  });
  b.link(shops[0]!, b.add("alarm"), FAILED);
  const g = b.graph();
  assert.deepEqual(edgesOf(top(g)), ["shop>alarm 2"]);
  assert.ok(inside(g, 1).graph.cards.every((c) => c.folded && c.isBatch && c.size === 2));
  assert.deepEqual(inside(g, 2).graph.cards.map((c) => [c.label, c.box]), [["shop 0", -1], ["fetch", 0], ["store", 0]]);
});

test("a batch stays open if collapsing it would make a cycle", () => {
  const b = new Builder();
  const box = b.add("all", [], { isBatch: true });
  times(30, (i) => b.add(`part ${i}`, [], { box }));
  b.add("last", [b.add("outside", [1])], { box });
  assert.ok(top(b.graph()).graph.cards.every((c) => !c.folded));
});

type Random = (below: number) => number;

const namings: ((i: number, random: Random) => string)[] = [
  () => "same", () => "", (i) => `step ${i}`, (i) => letters(i * 7919), (i, random) => `${letters(random(6))}.${letters(random(4))}.${letters(i)}`,
  (i, random) => `${letters(i >> 4)}_${letters(random(3))}__${"very_long_".repeat(6)}${letters(i)}`,
];

/** A graph with nested batches. An edge leads from an earlier card of the same box, or from something inside such a card. */
function randomGraph(random: Random, name: (typeof namings)[number]): Graph {
  const b = new Builder();
  let count = 0;
  const fill = (box: number, depth: number): number[] => {
    const earlier: number[] = [];
    const parents = random(3);
    for (let n = 1 + random(depth === 0 ? 60 : 12); n > 0; n--) {
      const isBatch = depth < 2 && random(8) === 0;
      const card = b.add(name(count++, random), [], { box, isBatch });
      for (const from of new Set(times(Math.min(parents, earlier.length), () => earlier.at(-1 - random(Math.min(20, earlier.length)))!))) {
        b.link(from, card, random(6) === 0 ? FAILED : SUCCEEDED);
      }
      earlier.push(card, ...(isBatch ? fill(card, depth + 1) : []));
    }
    return earlier;
  };
  fill(-1, 0);
  return b.graph();
}

const overlap = (a: Rect, b: Rect): boolean => a.x < b.x + b.w && b.x < a.x + a.w && a.y < b.y + b.h && b.y < a.y + a.h;

/** Checks a screen that must show these groups of a graph. */
function checkLevel(g: Graph, level: Level, groups: readonly number[]): void {
  const { cards, edges } = level.graph;
  const cardOf = new Map(level.groupsByCard.flatMap((own, card) => own.map((group) => [group, card] as const)));
  assert.equal(cardOf.size, level.groupsByCard.flat().length, "no group is shown twice");
  for (const group of groups) {
    const card = cards[cardOf.get(group)!]!;
    const boxCard = cardOf.get(g.cards[group]!.box) ?? -1;
    assert.ok(boxCard === card.index || (boxCard === card.box && boxCard < 0 === g.cards[group]!.box < 0), "a card is in its batch, or folded with it");
  }
  const expected = new Map<string, number>();
  for (const e of g.edges.filter(({ from, to }) => groups.includes(from) && groups.includes(to) && cardOf.get(from) !== cardOf.get(to))) {
    const pair = `${cardOf.get(e.from)} ${cardOf.get(e.to)}`;
    expected.set(pair, (expected.get(pair) ?? 0) | e.on);
  }
  assert.deepEqual(new Map(edges.map((e) => [`${e.from} ${e.to}`, e.on])), expected, "every edge is represented once");
  assert.ok(depthsOf(cards.length, edges), "there is no cycle");
  assert.ok(edges.every((e) => cards[e.from]!.x + cards[e.from]!.w < cards[e.to]!.x), "edges lead to the right");
  for (const a of cards) assert.ok(cards.slice(0, a.index).every((b) => overlap(a, b) === isInBox(level.graph, a.index, b.index)), "only a box overlaps a card");
}

test("no screen splits or dissolves a batch, loses an edge or has a cycle, and the folds lead to every card", () => {
  for (let seed = 1; seed <= 60; seed++) {
    let state = seed * 7919;
    const random: Random = (below) => {
      state = (state * 16807) % 2147483647;
      return state % below;
    };
    const g = randomGraph(random, namings[seed % namings.length]!);
    const kept = random(g.cards.length);
    const related = new Set([kept, ...reachableCards(g, kept, "up"), ...reachableCards(g, kept, "down")]);
    for (const part of [wholeGraph, { cards: related, kept }]) {
      const all = [...(part.cards ?? g.cards.keys())];
      const first = topLevel(g, part);
      const visit = (level: Level, groups: readonly number[], depth: number): void => {
        checkLevel(g, level, groups);
        for (const own of level.groupsByCard.filter((list) => list.length > 1)) {
          assert.ok(own.length < groups.length, "opening a fold gets closer to a card");
          visit(openFolds(g, part, first, (d) => (d <= depth ? g.cards[own[0]!] : undefined)).level, own, depth + 1);
        }
      };
      assert.doesNotThrow(() => {
        checkLevel(g, unfolded(g, part), all);
        visit(first, all, 0);
      }, `seed ${seed}`);
    }
  }
});
