// Code that handles a failure outside catch may clean up, fall back or report. So a cancel that skips it gets a warning, and fails no test.
import assert from "node:assert/strict";
import { test } from "node:test";
import { flow, type Flow, job, signal } from "../../src/index.js";
import { testEngine } from "../../src/testing/index.js";

const Charge = job("charge");
const Slow = flow<void, { id: string }>("slow");
const Paid = signal("paid");
const refund = (f: Flow) => f.step("refund", () => 1);

async function waitOrRefund(f: Flow): Promise<void> {
  try {
    await Slow.run(f);
  } catch {
    await refund(f);
  }
}

const refunds: [string, (f: Flow) => Promise<unknown>][] = [
  ["after allSettled", async (f) => {
    const [, room] = await Promise.allSettled([Charge.run(f), Slow.run(f)]);
    if (room.status === "rejected") {
      await refund(f);
      throw f.fail("no room");
    }
    return room.value.id;
  }],
  ["after a flag", async (f) => {
    let failed = false;
    await Charge.run(f);
    try {
      await Paid.receive(f);
    } catch {
      failed = true;
    }
    if (failed) await refund(f);
  }],
  ["in a helper", (f) => Charge.run(f).then(() => waitOrRefund(f))],
  ["beside an undo function", (f) => (f.undo(() => {}), Charge.run(f).then(() => waitOrRefund(f)))],
];

const rightPrograms: [string, (f: Flow) => Promise<unknown>][] = [
  ["a step that always follows allSettled", async (f) => {
    const results = await Promise.allSettled([Charge.run(f), Slow.run(f), Slow.map(f, [undefined])]);
    await f.step("report", () => results.length);
  }],
  ["a fallback before any work is done", (f) => waitOrRefund(f)],
  ["a check that leaves a cancel alone", async (f) => {
    f.undo(() => refund(f));
    const [, room] = await Promise.allSettled([Charge.run(f), Slow.run(f)]);
    if (room.status === "rejected" && room.reason.outcome !== "cancelled") await f.step("apologize", () => 1);
    await f.step("report", () => 1);
  }],
];

test("a cancel that skips the handling of a failure gets a warning with the line", async (t) => {
  const lines: string[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (message: string) => void lines.push(message) };
  const flows = [...refunds, ...rightPrograms].map(([name, fn]) => flow(name).handle(fn));
  const slow = Slow.handle((f) => f.sleep("year", "365d").then(() => ({ id: "12" })));
  await using engine = await testEngine({ handlers: [...flows, slow, Charge.stub()], client: { logger } });

  async function warningsAtCancel(name: string): Promise<string> {
    const run = await engine.submit(flow(name).job());
    await engine.drain();
    await run.cancel();
    assert.equal(await run.wait(), "cancelled");
    return lines.splice(0).join("\n");
  }

  for (const [name] of refunds) {
    await t.test(name, async () => {
      const warnings = await warningsAtCancel(name);
      assert.equal(warnings.match(/cancelling the flow skips the call "refund" at \S*cancel-warnings\.test\.ts:\d+/g)?.length, 1, warnings);
    });
  }
  for (const [name] of rightPrograms) await t.test(name, async () => assert.equal(await warningsAtCancel(name), ""));
});
