import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import { dismissalOf, historyOf, stretches, describeDeed } from "./attempts.ts";

const at = (s: number): string => new Date(s * 1000).toISOString();
const brief = (j: Parameters<typeof stretches>[0]): unknown[] => stretches(j).map((s) => [s.what, s.from / 1000, s.to === undefined ? undefined : s.to / 1000]);

test("a job that succeeded at the second try", () => {
  deepEqual(brief({
    state: "STATE_SUCCEEDED", createdAt: at(0), startedAt: at(10), finishedAt: at(12), attempt: 2,
    attempts: [{ attempt: 1, how: "failed", startedAt: at(1), finishedAt: at(3) }],
  }), [["Waited to start", 0, 1], ["Attempt 1 failed", 1, 3], ["Waited for the next attempt", 3, 10], ["Attempt 2 succeeded", 10, 12]]);
});

test("a job that waits for its next try", () => {
  deepEqual(brief({ state: "STATE_RETRYABLE", createdAt: at(0), startedAt: at(0), attempt: 1, attempts: [{ attempt: 1, how: "lost", startedAt: at(0), finishedAt: at(2) }] }),
    [["Attempt 1 lost", 0, 2], ["Waiting for the next attempt", 2, undefined]]);
});

test("the last failure is told once", () => {
  deepEqual(brief({ state: "STATE_FAILED", createdAt: at(0), startedAt: at(1), finishedAt: at(2), attempt: 1, attempts: [{ attempt: 1, how: "failed", startedAt: at(1), finishedAt: at(2) }] }),
    [["Waited to start", 0, 1], ["Attempt 1 failed", 1, 2]]);
});

test("what never ran", () => {
  deepEqual(brief({ state: "STATE_BLOCKED", createdAt: at(0) }), [["Waiting for its dependencies", 0, undefined]]);
  deepEqual(brief({ state: "STATE_SKIPPED", createdAt: at(0), finishedAt: at(5) }), [["Waited", 0, 5]]);
});

test("a wait for parents or a time is told apart from one for a worker", () => {
  deepEqual(brief({ state: "STATE_RUNNING", createdAt: at(0), runAt: at(60), startedAt: at(62) }),
    [["Waited until it was due", 0, 60], ["Waited for its turn", 60, 62], ["Attempt 1 runs", 62, undefined]]);
});

test("a sleep lasts from its own start, and has no length if that is unknown", () => {
  const sleep = { kind: "heddle.sleep", state: "STATE_SUCCEEDED", createdAt: at(0), finishedAt: at(512) } as const;
  deepEqual(brief({ ...sleep, startedAt: at(492) }), [["Waited", 492, 512], ["Succeeded", 512, 512]]);
  deepEqual(brief(sleep), [["Succeeded", 512, 512]]);
});

test("a job that an earlier release has added has no wait before its attempt", () => {
  deepEqual(brief({ state: "STATE_RUNNING", runAt: at(60), startedAt: at(62) }), [["Attempt 1 runs", 62, undefined]]);
});

const all = (j: Parameters<typeof historyOf>[0]): string[] => historyOf(j).map((e) => (e.stretch ? e.stretch.what : `${describeDeed(j, e.deed).what} by ${e.deed.author}`));

test("a retry by hand keeps the failure that it mends", () => {
  const j: Parameters<typeof historyOf>[0] = {
    node: 2, state: "STATE_SUCCEEDED", createdAt: at(0), startedAt: at(61), finishedAt: at(62), attempt: 3,
    attempts: [
      { attempt: 2, how: "failed", worker: "w", error: "boom", startedAt: at(3), finishedAt: at(4), undoneAt: at(60) },
      { attempt: 1, how: "lost", worker: "w", finishedAt: at(3) },
    ],
    actions: [{ at: at(60), what: "retry", node: 0, author: "ada" }, { at: at(0), what: "append", node: 1, note: "2 nodes", author: "bob" }],
  };
  deepEqual(all(j), ["Added by bob", "Waited to start", "Attempt 1 lost", "Attempt 2 failed", "Waited until somebody retried it", "The workflow was retried by ada", "Waited for the next attempt", "Attempt 3 succeeded"]);
  deepEqual(stretches(j).filter((s) => s.untimed).map((s) => s.what), ["Attempt 1 lost"]);
});

test("a dismissed job ran only as long as its attempt", () => {
  const j: Parameters<typeof historyOf>[0] = {
    node: 1, state: "STATE_SUCCEEDED", dismissed: true, createdAt: at(0), finishedAt: at(1320), attempt: 1,
    attempts: [{ attempt: 1, how: "failed", worker: "w", error: "boom", startedAt: at(0), finishedAt: at(3), undoneAt: at(1320) }],
    actions: [{ at: at(1320), what: "dismiss", node: 1, author: "ada", note: "paid" }],
  };
  deepEqual(all(j), ["Attempt 1 failed", "Waited until somebody counted it as succeeded", "Counted as succeeded by ada"]);
  deepEqual(stretches(j).filter((s) => !s.waits).map((s) => (s.to ?? 0) - s.from), [3000]);
  deepEqual(stretches(j).filter((s) => s.over).map((s) => s.what), ["Waited until somebody counted it as succeeded"]);
  deepEqual(dismissalOf(j)?.note, "paid");
  deepEqual(dismissalOf({ ...j, dismissed: false }), undefined); // retried since, say
});

test("what somebody did parts the wait in which it was done", () => {
  const j: Parameters<typeof historyOf>[0] = {
    node: 3, state: "STATE_SUCCEEDED", createdAt: at(0), runAt: at(90), startedAt: at(100), finishedAt: at(101), attempt: 1, releasedBy: 2,
    actions: [{ at: at(95), what: "resume", author: "bob" }, { at: at(60), what: "pause", author: "ada" }],
  };
  deepEqual(historyOf(j).map((e) => [e.at / 1000, e.stretch ? e.stretch.what : describeDeed(j, e.deed).what, e.stretch?.to === undefined ? undefined : e.stretch.to / 1000]), [
    [0, "Waited", 60], [60, "The workflow was paused", undefined], [60, "Waited for its dependencies", 90],
    [90, "Waited", 95], [95, "The workflow was resumed", undefined], [95, "Waited for its turn", 100], [100, "Attempt 1 succeeded", 101],
  ]);
});

test("a job that failed before a worker got it", () => {
  deepEqual(brief({ state: "STATE_FAILED", createdAt: at(0), finishedAt: at(5), error: "waited too long" }), [["Waited", 0, 5], ["Failed before a worker got it", 5, 5]]);
});

test("the history of a flow has its ends after the retries that led to them", () => {
  const j: Parameters<typeof historyOf>[0] = {
    node: 1, kind: "flow:sell", state: "STATE_FAILED", createdAt: at(0), startedAt: at(1), finishedAt: at(90),
    attempts: [{ how: "failed", startedAt: at(1), finishedAt: at(30), undoneAt: at(60) }, { how: "lost", startedAt: at(10), finishedAt: at(20) }],
    actions: [{ at: at(60), what: "retry", node: 1 }],
  };
  deepEqual(historyOf(j).map((e) => e.stretch?.what ?? describeDeed(j, e.deed!).what), ["The flow started", "An attempt was lost", "The flow failed", "Retried", "The flow failed"]);
});
