import assert from "node:assert/strict";
import { test } from "node:test";
import { centre, initialCamera, fit, clampToPicture, MAX_ZOOM, MIN_ZOOM, readCamera, reveal, visibleRect, wheelFactor, wheelGesture, writeCamera, zoomAt } from "./camera.ts";

const screen = { w: 1000, h: 600 };
const near = (a: number, b: number): void => assert.ok(Math.abs(a - b) < 1e-6, `${a} is not ${b}`);

test("zooming keeps the point under the pointer", () => {
  const c = { x: 50, y: -20, k: 0.8 };
  const z = zoomAt(c, 1.7, 300, 200);
  near((300 - c.x) / c.k, (300 - z.x) / z.k);
  near((200 - c.y) / c.k, (200 - z.y) / z.k);
});

test("zooming ends at the bounds, where it no longer moves", () => {
  const most = zoomAt({ x: 0, y: 0, k: MAX_ZOOM }, 2, 10, 10);
  assert.deepEqual(most, { x: 0, y: 0, k: MAX_ZOOM });
  assert.equal(zoomAt({ x: 0, y: 0, k: 1 }, 1e-9, 0, 0).k, MIN_ZOOM);
});

test("fit shows all and no larger than drawn", () => {
  const r = { x: 100, y: 50, w: 4000, h: 500 };
  const v = visibleRect(fit(r, screen), screen);
  assert.ok(v.x <= r.x && v.y <= r.y && v.x + v.w >= r.x + r.w && v.y + v.h >= r.y + r.h);
  assert.equal(fit({ x: 0, y: 0, w: 10, h: 10 }, screen).k, 1);
});

test("the initial camera stays legible and near what matters", () => {
  const all = { x: 0, y: 0, w: 50_000, h: 64 };
  const c = initialCamera(all, [], [{ x: 20_000, y: 0, w: 200, h: 64 }], screen);
  assert.ok(c.k >= 0.5);
  const v = visibleRect(c, screen);
  assert.ok(v.x < 20_000 && v.x + v.w > 20_200);
  const left = visibleRect(initialCamera(all, [{ x: 0, y: 0, w: 200, h: 64 }, { x: 49_800, y: 0, w: 200, h: 64 }], [], screen), screen);
  assert.ok(left.x <= 0 && left.x > -100, "without anything that matters it begins at the left");
  assert.equal(initialCamera({ x: 0, y: 0, w: 500, h: 300 }, [], [], screen).k, 1);
});

test("what matters and is too large is made to fit", () => {
  const c = initialCamera({ x: 0, y: 0, w: 9000, h: 2000 }, [], [{ x: 100, y: 0, w: 1800, h: 300 }], screen);
  assert.ok(c.k <= 0.53);
  const tall = initialCamera({ x: 0, y: 0, w: 9000, h: 4000 }, [], [{ x: 400, y: 0, w: 200, h: 4000 }], screen);
  assert.equal(tall.k, 0.4, "but not so small that it cannot be read");
});

test("the initial camera shows cards and no empty corner", () => {
  const column = (x: number, from: number, n: number): { x: number; y: number; w: number; h: number }[] => Array.from({ length: n }, (_, i) => ({ x, y: from + 92 * i, w: 200, h: 64 }));
  const cards = [{ x: 0, y: 0, w: 200, h: 64 }, ...column(0, 3000, 6), ...column(272, 3000, 8), ...column(5000, 0, 40)];
  const v = visibleRect(initialCamera({ x: 0, y: 0, w: 5200, h: 4000 }, cards, [], screen), screen);
  const inView = cards.filter((c) => c.x >= v.x && c.y >= v.y && c.x + c.w <= v.x + v.w && c.y + c.h <= v.y + v.h);
  assert.equal(inView.length, 14);
  // Of what runs at both ends of a column, one end is seen, not the middle.
  const ends = [...column(0, 0, 2), ...column(0, 3800, 3)];
  const w = visibleRect(initialCamera({ x: 0, y: 0, w: 5200, h: 4000 }, cards, ends, screen), screen);
  assert.ok(w.y <= 3800 && w.y + w.h >= 4000);
});

test("keeping to the picture leaves no room empty", () => {
  const all = { x: 0, y: 0, w: 5000, h: 100 };
  const c = clampToPicture(centre({ x: 0, y: 0, k: 1 }, { x: 0, y: 0, w: 10, h: 10 }, screen), all, screen);
  assert.deepEqual(c, { k: 1, x: 32, y: 250 });
  assert.equal(clampToPicture({ x: -9000, y: 0, k: 1 }, all, screen).x, 1000 - 32 - 5000);
});

test("reveal moves as little as needed", () => {
  const c = { x: 0, y: 0, k: 1 };
  assert.deepEqual(reveal(c, { x: 100, y: 100, w: 50, h: 50 }, screen), c);
  near(reveal(c, { x: 990, y: 100, w: 50, h: 50 }, screen).x, -64);
  near(reveal(c, { x: -30, y: 100, w: 50, h: 50 }, screen).x, 54);
});

test("centre keeps the zoom", () => {
  assert.deepEqual(centre({ x: 0, y: 0, k: 2 }, { x: 10, y: 10, w: 0, h: 0 }, screen), { k: 2, x: 480, y: 280 });
});

test("mice zoom, touch pads pan and pinch", () => {
  const e = { ctrlKey: false, metaKey: false, shiftKey: false, deltaX: 0, deltaY: 0, deltaMode: 0 };
  assert.equal(wheelGesture({ ...e, deltaY: 120 }), "zoom");
  assert.equal(wheelGesture({ ...e, deltaY: 3, deltaMode: 1 }), "zoom");
  assert.equal(wheelGesture({ ...e, deltaY: 4 }), "pan");
  assert.equal(wheelGesture({ ...e, deltaX: 12, deltaY: 60 }), "pan");
  assert.equal(wheelGesture({ ...e, deltaY: 2.5, ctrlKey: true }), "zoom");
  assert.equal(wheelGesture({ ...e, deltaY: 120, shiftKey: true }), "pan");
  assert.ok(wheelFactor(-120, 0) > 1 && wheelFactor(120, 0) < 1);
  near(wheelFactor(100, 0) * wheelFactor(-100, 0), 1);
});

test("the address keeps the middle and the zoom on any screen", () => {
  const text = writeCamera({ x: -1234.4, y: 320.7, k: 0.618 }, screen);
  const small = { w: 375, h: 400 };
  const there = readCamera(text, small)!;
  assert.equal(writeCamera(there, small), text);
  const [a, b] = [visibleRect({ x: -1234.4, y: 320.7, k: 0.618 }, screen), visibleRect(there, small)];
  assert.ok(Math.abs(a.x + a.w / 2 - b.x - b.w / 2) < 1 && Math.abs(a.y + a.h / 2 - b.y - b.h / 2) < 1);
  for (const none of ["", "1,2", "a,b,c", "1,2,3,4", "1e3,2,3"]) assert.equal(readCamera(none, screen), undefined);
  assert.equal(readCamera("0,0,0", screen)!.k, MIN_ZOOM);
});

test("a small picture opens larger on a wide screen", () => {
  const all = { x: 0, y: 0, w: 900, h: 200 };
  assert.deepEqual([1100, 1800, 3800].map((w) => initialCamera(all, [all], [], { w, h: 800 }).k), [1, 1.5, 1.6]);
});
