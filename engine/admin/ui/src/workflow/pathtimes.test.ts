import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import { blamedFor, pathTimes } from "./pathtimes.ts";

const at = (s: number): string => new Date(s * 1000).toISOString();
const times = (steps: Parameters<typeof pathTimes>[0], now = 0): number[][] => pathTimes(steps, now * 1000).map((t) => [t.step.node ?? 0, t.before / 1000, t.ran / 1000]);

test("the times of a path are all of its time", () => {
  deepEqual(times([
    { node: 1, releasedAt: at(0), startedAt: at(19), finishedAt: at(20) }, // lost once
    { node: 11, releasedAt: at(200), startedAt: at(201), finishedAt: at(203) }, // retried by hand
    { node: 2, isBatch: true, releasedAt: at(20), startedAt: at(200), finishedAt: at(203) },
    { node: 15, releasedAt: at(203), startedAt: at(203), finishedAt: at(210) },
  ]), [[1, 19, 1], [11, 181, 2], [15, 0, 7]]);
});

test("a failed attempt is run time, and the wait for a repair is no time at all", () => {
  deepEqual(times([{ node: 1, releasedAt: at(0), startedAt: at(610), finishedAt: at(611), earlierAttempts: "9s", idle: "600s" }]), [[1, 1, 10]]);
});

test("a job that a rerun has added keeps its time", () => {
  const [time] = pathTimes([{ node: 9, releasedAt: at(601), startedAt: at(601), finishedAt: at(605), idle: "600s" }], 0, { createdAt: at(0) });
  deepEqual([time!.before, time!.ran], [1000, 4000]);
});

test("a rerun job at the start of a path is not blamed for the work before it", () => {
  const [time] = pathTimes([{ node: 9, releasedAt: at(0), startedAt: at(601), finishedAt: at(605), idle: "500s" }], 0, { createdAt: at(0), lastRepair: { at: at(600) } });
  deepEqual([time!.before, time!.ran], [1000, 4000]);
});

test("a retried job at the start of a path keeps its failed attempts", () => {
  const step = { node: 1, releasedAt: at(0), startedAt: at(901), finishedAt: at(905), idle: "300s", earlierAttempts: "600s" };
  const [time] = pathTimes([step], 0, { createdAt: at(0), lastRepair: { at: at(900), what: "retry" } });
  deepEqual([time!.before, time!.ran], [1000, 604_000]);
});

test("a dismissed job did not run", () => {
  deepEqual(times([{ node: 1, releasedAt: at(0), finishedAt: at(1320) }, { node: 2, releasedAt: at(1320), startedAt: at(1321), finishedAt: at(1322) }]), [[1, 1320, 0], [2, 1, 1]]);
});

test("the last step may still wait or run", () => {
  deepEqual(times([{ node: 1, releasedAt: at(0), startedAt: at(1), finishedAt: at(2) }, { node: 2, releasedAt: at(2), startedAt: at(3) }], 10), [[1, 1, 1], [2, 1, 7]]);
  deepEqual(times([{ node: 1, releasedAt: at(5) }], 10), [[1, 5, 0]]);
  deepEqual(times([]), []);
});

test("a batch is blamed for the time in which its last job has waited", () => {
  const [job, batch, root] = [{ node: 7 }, { node: 2, isBatch: true }, { isBatch: true }];
  deepEqual(blamedFor({ step: job, ran: 1, before: 5500 }, [job, batch]), batch);
  deepEqual(blamedFor({ step: job, ran: 5500, before: 1 }, [job, batch]), job);
  deepEqual(blamedFor({ step: job, ran: 1, before: 5500 }, [job, root]), job);
});

test("a producer is not blamed for the time in which its job was already running", () => {
  const producer = { node: 1, releasedAt: at(0), startedAt: at(0), finishedAt: at(100) };
  deepEqual(times([producer, { node: 2, startedAt: at(1), finishedAt: at(101) }]), [[1, 0, 1], [2, 0, 100]]);
});
