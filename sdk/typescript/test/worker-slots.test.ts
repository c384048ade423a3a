// What needs a slot of the worker, and what becomes of jobs when it stops.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { flow, job, signal, workflow } from "../src/index.js";
import { gate, startWorker } from "./support/worker.js";

const Long = job<number>("long");
const Ask = signal<string, string>("ask");
const Echo = flow("echo");
const Stepper = flow("stepper");

test("a flow replies and is cancelled while jobs hold all slots, and its steps wait", async (t) => {
  const allTaken = gate();
  let running = 0;
  let most = 0;
  let steps = 0;
  const long = Long.handle(async (_, context) => {
    most = Math.max(most, ++running);
    if (running === 2) allTaken.open();
    if (!context.signal.aborted) await once(context.signal, "abort");
    running--;
  });
  const echo = Echo.handle(async (f) => {
    for (;;) f.reply(await Ask.receive(f));
  });
  const stepper = Stepper.handle((f) =>
    f.step("step", () => {
      most = Math.max(most, running + 1);
      steps++;
    }),
  );
  const { client, queue } = await startWorker(t, [long, echo, stepper], { slots: 2, stopTimeout: 0 });
  const backlog = await client.submit(workflow("backlog").addAll(Array.from({ length: 500 }, (_, n) => Long.job(n, { queue }))));
  await allTaken.opened;
  const waiting = await client.submit(workflow("steps").addAll(Array.from({ length: 120 }, () => Stepper.job(undefined, { queue }))));

  const run = await client.submit(Echo.job(undefined, { queue }));
  assert.equal(await Ask.request(run, "tea"), "tea");
  await run.cancel();
  assert.equal(await run.wait(), "cancelled");
  assert.equal(steps, 0);

  await backlog.cancel();
  assert.equal(await waiting.wait(), "succeeded");
  assert.deepEqual({ steps, most }, { steps: 120, most: 2 });
});

test("a backlog of steps does not keep out jobs", async (t) => {
  const standInLine = gate();
  let steps = 0;
  const busy = Stepper.handle(async (f) => {
    await f.step("step", () => void (++steps > 10 && standInLine.open()));
    return Stepper.again(undefined);
  });
  const { client, queue } = await startWorker(t, [busy, Long.stub()], { slots: 2 });
  const flows = await client.submit(workflow("flows").addAll(Array.from({ length: 50 }, () => Stepper.job(undefined, { queue }))));
  await standInLine.opened;
  const jobs = await client.submit(workflow("jobs").addAll(Array.from({ length: 50 }, (_, n) => Long.job(n, { queue }))));
  assert.equal(await jobs.wait(), "succeeded");
  await flows.cancel();
});

for (const obeys of [true, false]) {
  test(`a stop fails a job with one attempt whose handler ${obeys ? "obeys" : "ignores"} it`, async (t) => {
    const started = gate();
    const handler = Long.handle((_, context) => {
      started.open();
      return new Promise<void>((_resolve, reject) => context.signal.addEventListener("abort", () => obeys && reject(context.signal.reason)));
    });
    const { client, queue, worker, running } = await startWorker(t, [handler], { stopTimeout: 0, stopGrace: obeys ? "2m" : 0 });
    const run = await client.submit(Long.job(1, { queue, retry: { attempts: 1 } }));
    await started.opened;
    await Promise.allSettled([worker.stop(), running]);
    await assert.rejects(run.result(), { name: "OutcomeError", outcome: "failed", mayHaveRun: true });
  });
}
