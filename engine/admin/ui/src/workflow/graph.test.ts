import assert from "node:assert/strict";
import { test } from "node:test";
import { bounds, conditionWord, graphOf, lineageGraph, reachableCards, cardInDirection, isInBox, CARD_H, CARD_W, COLUMN_PX, ROW_PX } from "./graph.ts";
import { campaign, grid } from "./samples.ts";


test("an answer becomes cards with places in pixels", () => {
  const g = graphOf(campaign());
  const [letter, emails, send] = g.cards;
  assert.equal(letter!.x + CARD_W / 2, 0);
  assert.equal(letter!.y + CARD_H / 2, ROW_PX);
  assert.equal(emails!.isBox, true);
  assert.ok(Math.abs(emails!.w - 0.86 * COLUMN_PX) < 1e-9);
  assert.deepEqual([send!.w, send!.h, send!.box, send!.node, send!.size], [CARD_W, CARD_H, 1, 0, 100]);
  assert.deepEqual(g.inside[1], [2]);
  assert.deepEqual(g.out[1], [1, 2]);
  assert.ok(isInBox(g, 2, 1) && !isInBox(g, 1, 2));
});

test("a card whose extent the engine does not know has that of others", () => {
  const g = graphOf({ cards: [{ label: "appended", node: 7, firstNode: 7, lastNode: 7, size: 1, x: 0, y: 2, width: 1, height: 1, box: -1 }] });
  assert.deepEqual([g.cards[0]!.w, g.cards[0]!.h], [CARD_W, CARD_H]);
});

test("reach follows edges and goes through boxes", () => {
  const g = graphOf(campaign());
  assert.deepEqual([...reachableCards(g, 0, "down")].sort(), [1, 2, 3, 4, 5]);
  assert.deepEqual([...reachableCards(g, 2, "up")].sort(), [0, 1]); // its box starts after the letter
  assert.deepEqual([...reachableCards(g, 2, "down")].sort(), [1, 3, 4, 5]); // its box ends after it
  assert.deepEqual([...reachableCards(g, 4, "up")].sort(), [0, 1, 2]);
  assert.deepEqual([...reachableCards(g, 3, "down")], [5]);
});

test("arrows walk along edges, into boxes and along columns", () => {
  const g = graphOf(campaign());
  assert.equal(cardInDirection(g, 0, "ArrowRight"), 1);
  assert.equal(cardInDirection(g, 1, "ArrowDown"), 2);
  assert.equal(cardInDirection(g, 2, "ArrowLeft"), 1);
  assert.equal(cardInDirection(g, 2, "ArrowRight"), 3); // out of the box
  assert.equal(cardInDirection(g, 3, "ArrowDown"), 4);
  assert.equal(cardInDirection(g, 4, "ArrowUp"), 3);
  assert.equal(cardInDirection(g, 5, "ArrowRight"), undefined);
});

test("arrows choose the nearest of several", () => {
  const g = grid([[0, 1], [1, 0], [1, 1], [1, 2]], [[0, 1], [0, 2], [0, 3]]);
  assert.equal(cardInDirection(g, 0, "ArrowRight"), 2);
});

test("bounds hold everything", () => {
  assert.deepEqual(bounds([{ x: 1, y: 2, w: 3, h: 4 }, { x: -1, y: 5, w: 1, h: 9 }]), { x: -1, y: 2, w: 5, h: 12 });
});

test("conditions in a word", () => {
  assert.deepEqual([1, 2, 4, 7, 15, 6, 3].map(conditionWord), ["", "failed", "cancelled", "finished", "always", "failed or cancelled", "succeeded or failed"]);
});

test("a lineage ties nodes by their numbers", () => {
  const g = lineageGraph({
    nodes: [{ node: 5, kind: "a", x: 0, y: 0 }, { node: 9, name: "b", x: 1, y: 0 }, { node: 2, isBatch: true, x: 1, y: 1 }],
    edges: [{ parent: 5, child: 9, on: 2 }, { parent: 2, child: 9 }, { parent: 5, child: 77, on: 1 }],
  });
  assert.deepEqual(g.cards.map((c) => c.label), ["a", "b", "batch 2"]);
  assert.deepEqual(g.edges, [{ from: 0, to: 1, on: 2, size: 1 }, { from: 2, to: 1, on: 0, size: 1 }]);
});

test("in a lineage, what waits for a batch follows the job inside it", () => {
  const g = lineageGraph({
    nodes: [
      { node: 4, name: "load" }, { node: 3, name: "file", isBatch: true, distance: -1 }, { node: 2, name: "import", isBatch: true, distance: -2 },
      { node: 1, name: "list", distance: -3 }, { node: 9, name: "merge", distance: 2 },
    ],
    edges: [{ parent: 1, child: 2, on: 1 }, { parent: 2, child: 3 }, { parent: 2, child: 9, on: 1 }, { parent: 3, child: 4 }],
  });
  assert.deepEqual(g.edges.map((e) => `${g.cards[e.from]!.label} ${g.cards[e.to]!.label}`), ["list import", "import file", "load merge", "file load"]);
});
