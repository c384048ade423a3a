import { deepEqual, equal } from "node:assert/strict";
import { test } from "node:test";
import { duration, millis, nodeLabel, nodeLabels, number, perSecondText, relative, short, dateTime, unescaped, withLocalTimes } from "./format.ts";

test("durations have at most two units", () => {
  for (const [ms, want] of [
    [0, "0 ms"], [0.25, "0.3 ms"], [350, "350 ms"], [999.7, "1.0 s"], [1234, "1.2 s"], [9960, "10 s"], [59_700, "1 m"], [200_000, "3 m 20 s"],
    [3_600_000, "1 h"], [7_530_000, "2 h 5 m"], [187_200_000, "2 d 4 h"], [-1500, "−1.5 s"],
  ] as const) equal(duration(ms), want);
});

test("large counts stay exact", () => {
  equal(number("9007199254740993"), "9,007,199,254,740,993");
  equal(short(12_431), "12.4K");
});

test("times of nine decimals are understood", () => {
  equal(millis("2026-11-20T15:57:00.123456789Z"), Date.UTC(2026, 10, 20, 15, 57, 0, 123));
  equal(millis(undefined), undefined);
});

test("ages", () => {
  equal(relative(0, 500), "now");
  equal(relative(0, 65_000), "1 m ago");
  equal(relative(65_000, 0), "in 1 m");
  equal(relative(700, 0), "now");
});

test("a pace that is not quite nothing", () => {
  for (const [perSecond, want] of [[0, "0"], [0.01, "<0.1"], [0.4, "0.4"], [12, "12"], [12_000, "12K"]] as const) equal(perSecondText(perSecond), want);
});

test("the times in a sentence of the engine are those of the reader", () => {
  const at = Date.parse("2026-12-27T00:26:17Z");
  const shown = `${dateTime(at)} (in 29 d)`;
  const then = at - 29.5 * 86_400_000;
  equal(withLocalTimes("the job is due at 2026-12-27T00:26:17Z, in 30 days; it failed", then), `the job is due at ${shown}; it failed`);
  equal(withLocalTimes("it is waiting until 2026-12-27T01:26:17+01:00, for another 3s", then), `it is waiting until ${shown}`);
  equal(withLocalTimes("the next one can start at 2026-12-27 00:26:17 UTC", then), `the next one can start at ${dateTime(at)}`);
  equal(withLocalTimes("due at 2026-99-99T00:26:17Z", then), "due at 2026-99-99T00:26:17Z");
});

test("JSON shows <, > and & as they are, and keeps its other escapes", () => {
  equal(unescaped(String.raw`"\u003cb\u003e \u0026 \\u003c \u001b \"`), String.raw`"<b> & \\u003c \u001b \"`);
});

test("a nested job is labelled with its item, and gets a number only if that leaves a doubt", () => {
  const job = (node: number, batchPath: string, name = ""): Parameters<typeof nodeLabel>[0] => ({ node, kind: "load", batchPath, name });
  equal(nodeLabel(job(149, "import/europe")), "load in import/europe");
  equal(nodeLabel(job(149, "import/a.csv", "store")), "import/a.csv/store");
  equal(nodeLabel(job(149, "a.csv")), "load in a.csv");
  equal(nodeLabel(job(149, "")), "load");
  deepEqual(nodeLabels([job(3, "import/a.csv"), job(5, "import/b.csv")]), ["a.csv/load", "b.csv/load"]);
  deepEqual(nodeLabels([job(3, "import/a.csv"), job(4, "import/a.csv"), job(6, "import/b.csv")]), ["a.csv/load 3", "a.csv/load 4", "b.csv/load"]);
  deepEqual(nodeLabels([job(2, "offers"), job(3, "offers", "ann")]), ["load", "ann"]);
  deepEqual(nodeLabels([job(3, "a.csv"), job(5, "b.csv")]), ["a.csv/load", "b.csv/load"]);
  deepEqual(nodeLabels([job(2, ""), job(3, "")]), ["load 2", "load 3"]);
  equal(nodeLabel({ node: 7 }), "node 7");
  deepEqual(nodeLabels([]), []);
});
