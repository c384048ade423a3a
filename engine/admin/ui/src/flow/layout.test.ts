import assert from "node:assert/strict";
import { test } from "node:test";
import type { FlowCall } from "../gen/api.ts";
import { arrange } from "./layout.ts";

const done = { finishedAt: "2026-01-01T00:00:00Z" };

/** Each box as "name row/lane <boxes before it". */
function drawn(...calls: FlowCall[]): string[] {
  return arrange(calls.map((c, place) => ({ ...c, place }))).map((b) => `${b.calls[0]!.name}*${b.calls.length} ${b.row}/${b.lane} <${b.after.join()}`);
}

test("calls that overlapped stand side by side, and a long edge keeps its lane", () => {
  assert.deepEqual(
    drawn({ name: "pay" }, { name: "ship", after: [0] }, { name: "mail" }, { name: "nap", after: [2] }, { name: "end", after: [3, 1] }),
    ["pay*1 0/0 <", "ship*1 1/0 <0", "mail*1 1/1 <0", "nap*1 2/1 <2", "end*1 3/0 <3,1"],
  );
});

test("a First comes after the calls that it waits for, and edges that add nothing are left out", () => {
  assert.deepEqual(
    drawn({ name: "ship" }, { name: "race", events: ["call:ship", "time:1"] }, { name: "end", after: [1, 0] }),
    ["ship*1 0/0 <", "race*1 1/0 <0", "end*1 2/0 <1"],
  );
});

test("the turns of a loop are folded, but not the wait that is open", () => {
  const turns = Array.from({ length: 10 }, (_, i): FlowCall => ({ name: `${i % 2 ? "item" : "next"}#${i}`, after: [i], ...done }));
  assert.deepEqual(drawn({ name: "open", ...done }, ...turns, { name: "next#11", after: [10] }), ["open*1 0/0 <", "next#0*10 1/0 <0", "next#11*1 2/0 <1"]);
});

test("calls before the first one shown have no edges", () => {
  assert.deepEqual(arrange([{ place: 7, name: "late", after: [6] }]).map((b) => b.after), [[]]);
});
