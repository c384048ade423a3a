import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsOf } from "../errtext.ts";
import type { Schedule } from "../gen/api.ts";
import { parseSeconds, spanText } from "../form.ts";
import { draftOf, emptyDraft, jobOf, scheduleOf, withJob } from "./draft.ts";

test("a schedule comes out of the form as it went in", () => {
  const s: Schedule = {
    name: "close-books", cron: "30 2 * * *", zone: "Europe/Berlin", overlap: "OVERLAP_QUEUE", queueMax: 5, missed: "MISSED_ALL", jitter: "90s", startWithin: "7200s",
    start: "2027-03-27T23:00:00.000Z", end: "2028-01-01T00:00:05.000Z",
    work: { name: "ping", graph: { nodes: [{ name: "first", job: { kind: "http", argsJson: '{"n": 12345678901234567890}' } }] } },
  };
  const { schedule, faults } = scheduleOf(draftOf(s));
  assert.deepEqual(faults, {});
  assert.deepEqual(schedule, s);
});

test("arguments that a Go program wrote can be read", () => {
  const d = draftOf({ work: { job: { kind: "mail", args: btoa('{"to": "ada"}'), queue: "bulk" } } });
  assert.deepEqual(jobOf(d.work), { kind: "mail", queue: "bulk", argsJson: '{"to": "ada"}' });
  const bytes = { kind: "mail", args: btoa("\x00\x01") };
  assert.deepEqual(jobOf(draftOf({ work: { job: bytes } }).work), bytes);
});

test("a job of the form keeps what the form does not show", () => {
  const work = JSON.stringify({ unique: "books", job: { kind: "a", key: "k" } });
  assert.deepEqual(JSON.parse(withJob(work, { kind: "b", argsJson: undefined })), { unique: "books", job: { kind: "b", key: "k" } });
  assert.equal(jobOf('{"graph": {}}'), undefined);
  assert.equal(jobOf("{"), undefined);
});

test("what cannot be understood is said at its field", () => {
  const { faults } = scheduleOf({ ...emptyDraft("UTC"), jitter: "soon", work: "{" });
  assert.equal(faults["jitter"], '"soon" is not a duration such as 90s, 15m or 1h30m');
  assert.match(faults["work"]!, /^This is not JSON: /);
});

test("what the engine refuses stands at its field", () => {
  assert.deepEqual(faultsOf('schedule.cron: "x" has 1 fields: too few'), { cron: '"x" has 1 fields: too few' });
  assert.deepEqual(faultsOf("schedule.queue_max: 5000 is not between 1 and 1000"), { queueMax: "5000 is not between 1 and 1000" });
  assert.deepEqual(faultsOf("schedule.work.job.kind: is empty"), { kind: "This is empty" });
  assert.deepEqual(faultsOf("schedule.work.graph.nodes[3].job.args_json: no"), { work: "graph.nodes[3].job.argsJson: no" });
  assert.deepEqual(faultsOf("the engine does not answer"), { "": "the engine does not answer" });
});

test("durations as people write them", () => {
  for (const [text, seconds] of [["", 0], ["90s", 90], ["1h30m", 5400], ["1 h 30 m", 5400], ["2d", 172_800], ["0.5s", 0.5]] as const) assert.equal(parseSeconds(text), seconds);
  for (const text of ["90", "1x", "-5m", "m", "5m1h"]) assert.equal(parseSeconds(text), undefined, text);
  assert.equal(spanText("5400s"), "1h 30m");
  assert.equal(spanText("93784.5s"), "1d 2h 3m 4.5s");
  assert.equal(spanText(undefined), "");
});
