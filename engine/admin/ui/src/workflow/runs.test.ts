import assert from "node:assert/strict";
import { test } from "node:test";
import { tally, type StateName } from "../state.ts";
import { changeOf, durationOfCell, needsRetries, rowsOfRuns, stateOfCell, summaryOfRun, type Cell } from "./runs.ts";

const cell = (name: string): Cell => ({ name, status: { state: "succeeded", counts: tally(undefined), own: undefined }, from: 0, to: 1, sel: null });

test("cards of several runs are matched by name, and by numbers only where those stay", () => {
  const rows = rowsOfRuns([["step 1", "step 2", "load 01", "old"], ["step 1", "step 2", "load 02"], ["step 1", "step 2", "load 03", "new 4"]].map((run) => run.map(cell)));
  assert.deepEqual(rows.map((row) => [row.name, row.cells.map((c) => (c ? "x" : "-")).join("")]), [["step 1", "xxx"], ["step 2", "xxx"], ["load", "xxx"], ["new 4", "--x"], ["old", "x--"]]);
});

test("cards that share a row take no longer than the time that has passed", () => {
  const took = (...periods: [number, number][]): number | undefined => {
    const cells = periods.map(([from, to]) => ({ ...cell("load"), from, to, runTime: to - from }));
    return durationOfCell(rowsOfRuns([cells])[0]!.cells[0]);
  };
  assert.equal(took([0, 3000], [100, 3300], [0, 2000]), 3300);
  assert.equal(took([0, 1000], [5000, 6000]), 2000);
});

test("a failure shows while other jobs wait, unless its batch decides", () => {
  const counts = tally({ total: "2", failed: "1", blocked: "1" });
  assert.equal(stateOfCell({ ...cell("load"), status: { state: "blocked", counts, own: undefined } }), "failed");
  assert.equal(stateOfCell({ ...cell("load"), status: { state: "running", counts, own: "running" } }), "running");
});

test("tolerated failures are no failure, unless no job has succeeded", () => {
  const withCounts = (failed: number, tolerated: boolean): Cell => {
    return { ...cell("send"), status: { tolerated, state: "failed", counts: tally({ total: "50", failed: String(failed), succeeded: String(50 - failed) }), own: undefined } };
  };
  assert.deepEqual([withCounts(1, true), withCounts(25, false), withCounts(50, true)].map(stateOfCell), ["succeeded", "failed", "failed"]);
  const { status } = withCounts(1, true);
  assert.equal(stateOfCell({ ...cell("send"), status: { ...status, state: "running" } }), "running");
});

test("retries are reported as such, and never as a slowdown", () => {
  const [clean, retried] = [{ state: "succeeded", took: 200 }, { state: "succeeded", took: 2_000_000, needsRetries: true, includesRetries: true }] as const;
  assert.deepEqual(changeOf([clean, clean, clean, retried, retried]), { what: "retried", since: 3 });
  assert.equal(changeOf([clean, clean, clean, retried]), undefined);
  const withRetries = (retries: number, total: number): Cell => ({ ...cell("send"), retries, status: { state: "succeeded", counts: tally({ total: String(total) }), own: undefined } });
  assert.deepEqual([withRetries(1, 1), withRetries(0, 1), withRetries(70, 1000)].map(needsRetries), [true, false, false]);
});

test("only a run that has ended has taken a time", () => {
  const timeline = { from: "2026-03-01T00:00:00Z", to: "2026-03-01T00:00:05Z" };
  const busy: Cell = { ...cell("load"), status: { state: "running", counts: tally(undefined), own: undefined } };
  assert.deepEqual(summaryOfRun("failed", [cell("load")], timeline), { state: "failed", took: 5000 });
  assert.deepEqual(summaryOfRun("running", [busy], timeline), { state: "running", took: undefined });
  assert.deepEqual(summaryOfRun("running", [cell("load")], timeline), { state: "scheduled", took: undefined });
});

test("a change is dated by its first run", () => {
  const change = (...runs: (number | StateName)[]): unknown => changeOf(runs.map((run) => (typeof run === "number" ? { state: "succeeded", took: run } : { state: run, took: undefined })));
  assert.deepEqual(change(1000, "failed", 1000, "failed", "skipped", "failed", "running"), { what: "fails", since: 3, always: false });
  assert.deepEqual(change("failed", "failed"), { what: "fails", since: 0, always: true });
  assert.deepEqual(change(1000, 900, 1100, 1000, 3000, "cancelled", 3000), { what: "slower", since: 4, factor: 3 });
  assert.equal(change(1000, "failed", 1000), undefined);
  assert.equal(change(1000, 1000, 1000, 1000, 9000), undefined); // one slow run
  assert.equal(change(1000, 1000, 1000, 9000, 9000, 1000), undefined); // it is over
  assert.equal(change(10, 10, 10, 90, 90), undefined); // nobody would notice
});
