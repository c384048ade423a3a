import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import type { FlowCall } from "../gen/api.ts";
import { rowsOf, spanOf } from "./rows.ts";

const at = (second: number): string => new Date(second * 1000).toISOString();
const turns = Array.from({ length: 40 }, (_, place): FlowCall => ({ place, name: `turn#${place}`, state: "STATE_SUCCEEDED", madeAt: at(place), finishedAt: at(place + 1) }));
const sizes = (calls: FlowCall[], shown = -1): number[] => rowsOf(calls, (c) => c.place === shown).map((row) => row.length);

test("the turns of a loop are one row, except the latest", () => {
  deepEqual(sizes(turns), [35, 1, 1, 1, 1, 1]);
});

test("no fold hides a failure or the selected call", () => {
  deepEqual(sizes(turns.with(10, { ...turns[10], state: "STATE_FAILED" }), 32), [10, 1, 21, 1, 1, 1, 1, 1, 1, 1, 1]);
});

test("a row lasts from its first call to the end of its last, or until now", () => {
  deepEqual(spanOf(turns.slice(2, 5), 99_000), [2000, 5000]);
  deepEqual(spanOf([{ madeAt: at(7) }], 99_000), [7000, 99_000]);
});
