import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsOf, faultsOfSchedule, warningOfSchedule } from "../errtext.ts";
import type { Schedule } from "../gen/api.ts";
import { INCOMPLETE_TIME, parseSeconds, spanText } from "../form.ts";
import { draftOf, emptyDraft, jobOf, scheduleOf, withJob, type Draft } from "./draft.ts";

test("a schedule comes out of the form as it went in", () => {
  const s: Schedule = {
    name: "close-books", cron: "30 2 * * *", zone: "Europe/Berlin", queueMax: 5, missed: "MISSED_ALL", jitter: "90s", startWithin: "7200s",
    start: "2027-03-27T23:00:00.000Z", end: "2028-01-01T00:00:05.000Z",
    work: { name: "ping", graph: { nodes: [{ name: "first", job: { kind: "http", argsJson: '{"n": 12345678901234567890}' } }] } },
  };
  const { schedule, faults } = scheduleOf(draftOf(s));
  assert.deepEqual(faults, {});
  assert.deepEqual(schedule, s);
});

const stored: Schedule = {
  name: " odd ", cron: "@daily", zone: "Europe/Berlin", runOnCreate: true, jitter: "0.000000001s",
  // The start is in an hour that the clocks repeat.
  start: "2027-10-31T00:30:00.250Z", end: "2028-01-01T00:00:00Z",
  work: { flow: { kind: "cart", queue: "odd ", args: btoa('{"n": 1}') } },
};

test("only the edited fields of a schedule change", () => {
  assert.deepEqual(scheduleOf(draftOf(stored), stored), { schedule: stored, faults: {} });
  assert.deepEqual(scheduleOf({ ...draftOf(stored), cron: "@weekly " }, stored).schedule, { ...stored, cron: "@weekly" });
  const work = withJob(draftOf(stored).work, { kind: "order " });
  assert.deepEqual(scheduleOf({ ...draftOf(stored), work }, stored).schedule.work, { flow: { kind: "order", queue: "odd ", argsJson: '{"n": 1}' } });
  assert.equal(scheduleOf({ ...draftOf(stored), zone: "UTC" }, stored).schedule.end, "2028-01-01T01:00:00.000Z");
});

test("spaces around names are removed", () => {
  const work = JSON.stringify({ job: { kind: "mail ", queue: " bulk" } });
  const { schedule } = scheduleOf({ ...emptyDraft(""), name: " ", zone: "Europe/Berlin ", start: "2028-01-01T09:00", work });
  assert.deepEqual([schedule.name, schedule.zone, schedule.start, schedule.work], ["", "Europe/Berlin", "2028-01-01T08:00:00.000Z", { job: { kind: "mail", queue: "bulk" } }]);
});

test("a field is marked if its text cannot be saved as it is", () => {
  const wrong: Partial<Record<keyof Draft, string[]>> = {
    start: [INCOMPLETE_TIME, "2028-03-26T02:30", "20280-01-01T00:00"],
    end: [INCOMPLETE_TIME],
    queueMax: ["0", "1.5", "many", "1001"],
    jitter: ["5", "99999999999999999999999d", "0.00000001s"],
    startWithin: ["soon"],
  };
  for (const [field, texts] of Object.entries(wrong)) {
    for (const text of texts) assert.deepEqual(Object.keys(scheduleOf({ ...emptyDraft("Europe/Berlin"), [field]: text }).faults), [field], text);
  }
});

test("errors and warnings use the labels of the form", () => {
  assert.deepEqual(faultsOfSchedule("schedule.name: has 0 bytes, must have 1 to 200"), { name: "This is empty" });
  assert.deepEqual(faultsOfSchedule("schedule.work.flow.queue: is odd"), { queue: "This is odd" });
  assert.equal(warningOfSchedule("queue_max: 3 is low; leave queue_max unset"), 'Occurrences that can wait: 3 is low; leave "Occurrences that can wait" unset');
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
  assert.equal(spanText("93784.1s"), "1d 2h 3m 4.1s");
  assert.equal(spanText(undefined), "");
});
