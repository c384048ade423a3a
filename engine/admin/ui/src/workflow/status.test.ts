import assert from "node:assert/strict";
import { test } from "node:test";
import { graphOf } from "./graph.ts";
import { describeCard, countEnded, hasEnded, dominantState, cardStatusOf, combinedStatusOf, sharesOf, isHarmless, contentsText, durationOfCard, foldStatusOf, markOf, needsRepair, statusNotes, timedStatusOf, toleratedStatusOf } from "./status.ts";
import { campaign } from "./samples.ts";
import { tally } from "../state.ts";

const g = graphOf(campaign());
const [letter, emails, send] = [g.cards[0]!, g.cards[1]!, g.cards[2]!];

test("what happens now leads, then what went wrong", () => {
  assert.equal(dominantState(tally({ total: "9", succeeded: "5", failed: "1", running: "3" })), "running");
  assert.equal(dominantState(tally({ total: "9", succeeded: "8", retryable: "1" })), "retryable");
  assert.equal(dominantState(tally({ total: "9", succeeded: "8", failed: "1" })), "failed");
  assert.equal(dominantState(tally({ total: "9", succeeded: "8", skipped: "1" })), "succeeded");
  assert.equal(dominantState(tally({ total: "9", skipped: "9" })), "skipped");
  assert.equal(dominantState(tally({ total: "9", blocked: "9" })), "blocked");
  assert.equal(dominantState(tally({ total: "9", scheduled: "1", blocked: "8" })), "scheduled");
  assert.equal(dominantState(tally({})), "succeeded");
});

test("a card of one node has its state, a batch has its own beside that of its members", () => {
  assert.equal(cardStatusOf(letter, { total: "1", succeeded: "1" }, "STATE_SUCCEEDED").state, "succeeded");
  const b = cardStatusOf(emails, { total: "2", failed: "1", succeeded: "1" }, "STATE_SUCCEEDED");
  assert.deepEqual([b.state, b.own], ["succeeded", "succeeded"]);
  assert.equal(cardStatusOf(send, { total: "2", failed: "1", succeeded: "1" }, "STATE_UNSPECIFIED").state, "failed");
});

test("a fold shows the failure of a batch in which no member has failed", () => {
  const status = combinedStatusOf([cardStatusOf(emails, { total: "2", succeeded: "1", cancelled: "1" }, "STATE_FAILED"), cardStatusOf(letter, undefined, "STATE_SUCCEEDED")]);
  assert.deepEqual([status.state, status.counts.failed, hasEnded(status)], ["failed", 1, true]);
});

test("a card has no words for success", () => {
  const notes = (counts: object): string => statusNotes(send, cardStatusOf(send, counts, undefined)).join(" · ");
  assert.equal(notes({ total: "100", succeeded: "40", running: "60" }), "40 of 100");
  assert.equal(notes({ total: "100", succeeded: "40", failed: "3", running: "57" }), "3 failed · 43 of 100");
  assert.equal(notes({ total: "100", succeeded: "100" }), "");
  assert.equal(notes({ total: "100", succeeded: "96", failed: "3", skipped: "1" }), "3 failed · 1 skipped");
  assert.deepEqual(statusNotes(letter, cardStatusOf(letter, undefined, "STATE_RUNNING")), ["running"]);
  assert.deepEqual(statusNotes(letter, cardStatusOf(letter, undefined, "STATE_SUCCEEDED")), []);
  assert.deepEqual([contentsText(letter), contentsText(send)], ["render", "×100"]);
});

test("a fold with skipped jobs has no check mark", () => {
  const status = foldStatusOf([cardStatusOf(send, { total: "27", succeeded: "27" }, undefined), cardStatusOf(send, { total: "11", skipped: "11" }, undefined)], []);
  assert.deepEqual([markOf(status), statusNotes(send, status)], ["skipped", ["11 skipped"]]);
});

test("tolerated failures are a success with a count, also in a fold", () => {
  const counts = { total: "100", succeeded: "92", failed: "8" };
  const members = cardStatusOf(send, counts, undefined);
  const batch = cardStatusOf(emails, counts, "STATE_SUCCEEDED");
  const tolerated = toleratedStatusOf(members);
  for (const status of [batch, tolerated, foldStatusOf([tolerated], [batch], batch), foldStatusOf([tolerated], [batch])]) {
    assert.deepEqual([markOf(status), statusNotes(send, status)], ["succeeded", ["8 tolerated"]]);
  }
  assert.equal(foldStatusOf([tolerated, members], [batch]).state, "failed");
  assert.equal(toleratedStatusOf(cardStatusOf(letter, { total: "1", failed: "1" }, "STATE_FAILED")).state, "failed");
});

test("a fold follows the batches in it", () => {
  const members = cardStatusOf(send, { total: "2", succeeded: "2" }, undefined);
  assert.equal(foldStatusOf([members], [cardStatusOf(emails, undefined, "STATE_FAILED")]).state, "failed");
  assert.equal(foldStatusOf([members], [cardStatusOf(emails, undefined, "STATE_RUNNING")]).state, "running");
});

test("a duration runs from the first start to the last end, or until now", () => {
  const at = (seconds: number): string => new Date(1000 * seconds).toISOString();
  const now = (): number => 60_400;
  const done = timedStatusOf(letter, { state: "STATE_SUCCEEDED", startedAt: at(10), finishedAt: at(12) });
  const later = timedStatusOf(letter, { state: "STATE_FAILED", startedAt: at(20), finishedAt: at(25) });
  const running = timedStatusOf(letter, { state: "STATE_RUNNING", startedAt: at(30) });
  const waiting = timedStatusOf(letter, { state: "STATE_BLOCKED" });
  const durations = [[done], [done, later], [done, running], [done, waiting]].map((cards) => durationOfCard(foldStatusOf(cards, []), now));
  assert.deepEqual(durations, [2000, 15_000, 50_000, undefined]);
});

test("only a failure that is neither tolerated nor resolved needs a repair", () => {
  const jobs = { total: "9", succeeded: "4", failed: "5" };
  const statuses = [{ tolerated: "5" }, { resolved: "5" }, { resolved: "2" }].map((marks) => timedStatusOf(send, { current: { jobs, ...marks } }));
  assert.deepEqual(statuses.map((s) => [needsRepair(s), ...statusNotes(send, s)]), [[false, "5 tolerated"], [false, "5 resolved"], [true, "3 failed", "2 resolved"]]);
});

test("the engine's count decides which failures are tolerated", () => {
  const jobs = { total: "9", succeeded: "4", failed: "5" };
  const inSuccess = toleratedStatusOf(timedStatusOf(send, { current: { jobs } }));
  const succeeded = timedStatusOf(emails, { state: "STATE_SUCCEEDED", current: { jobs, tolerated: "4" } });
  const running = timedStatusOf(emails, { state: "STATE_RUNNING", current: { jobs, tolerated: "5" } });
  assert.deepEqual([inSuccess, succeeded, running].map(needsRepair), [true, true, false]);
});

test("the duration of a fold omits the wait for a repair", () => {
  const at = (seconds: number): string => new Date(1000 * seconds).toISOString();
  const cards = [10, 900].map((start) => timedStatusOf(letter, { state: "STATE_SUCCEEDED", current: { startedAt: at(start), duration: "2s" } }));
  assert.equal(durationOfCard(foldStatusOf(cards, [], undefined, [{ from: at(13), to: at(900) }]), Date.now), 5000);
});

test("a card described in words", () => {
  const status = cardStatusOf(send, { total: "100", succeeded: "40", running: "60" }, undefined);
  assert.equal(describeCard(send, status, ["letter"]), "send, 100 jobs: 40 succeeded, 60 running; after letter");
  assert.equal(describeCard(letter, cardStatusOf(letter, { total: "1", failed: "1" }, "STATE_FAILED"), ["a", "b", "c", "d"]), "letter, job, kind render: failed; after a, b, c and 1 more");
});

test("a card has ended when all its nodes have", () => {
  const done = cardStatusOf(send, { total: "2", succeeded: "2" }, undefined);
  assert.ok(hasEnded(done) && countEnded(done.counts) === 2);
  const tolerated = cardStatusOf(emails, { total: "2", succeeded: "1", failed: "1" }, "STATE_SUCCEEDED");
  assert.ok(hasEnded(tolerated));
  assert.ok(!hasEnded(cardStatusOf(send, { total: "2", succeeded: "1", blocked: "1" }, undefined)));
});

test("shares of a bar add up, in the order of bars", () => {
  const s = sharesOf(cardStatusOf(send, { total: "4", failed: "1", succeeded: "2", blocked: "1" }, undefined));
  assert.deepEqual(s.map((x) => x.tone), ["succeeded", "blocked", "failed"]);
  assert.deepEqual([s[0]!.from, s[1]!.from, s[2]!.from, s[2]!.to], [0, 0.5, 0.75, 1]);
});

test("only the failures that are neither tolerated nor resolved are red", () => {
  const jobs = { total: "8", succeeded: "4", failed: "4" };
  const mixed = timedStatusOf(send, { current: { jobs, tolerated: "2", resolved: "1" } });
  assert.deepEqual(sharesOf(mixed).map((s) => [s.tone, s.to]), [["succeeded", 0.5], ["harmless", 0.875], ["failed", 1]]);
  const tolerated = timedStatusOf(send, { current: { jobs, tolerated: "4" } });
  assert.deepEqual(sharesOf(tolerated).map((s) => s.tone), ["succeeded", "harmless"]);
  const healthy = timedStatusOf(send, { current: { jobs: { total: "8", succeeded: "8" } } });
  assert.deepEqual([mixed, tolerated, healthy].map(isHarmless), [false, true, false]);
});
