// What the conformance suite cannot see of the worker: its options, its context, middleware, and the ways of JavaScript.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { pino } from "pino";
import { z } from "zod";
import { createClient, createWorker, errorType, job, noRetry, snooze, workflow } from "../src/index.js";
import type { Codec, JobContext, WorkerMiddleware, WorkerOptions } from "../src/index.js";
import { engineFailure, toHeddleError } from "../src/rpc/failures.js";
import { deriveKey } from "../src/values/keys.js";
import { gate, quickRetries, startWorker } from "./support/worker.js";

const Task = job<unknown>("task", { retry: quickRetries });
const Other = job<unknown>("other");

test("wrong options are refused with their field", () => {
  const cases: [object, RegExp][] = [
    [{ handlers: undefined }, /handlers: the list is empty/],
    [{ handlers: [Task] }, /handlers\[0\].*Kind.handle/],
    [{ handlers: [Task.stub(), Task.stub()] }, /"task" has two/],
    [{ concurrency: 3 }, /"concurrency" is unknown.*slots/],
    [{ queues: "mail" }, /queues 'mail': must be a list/],
    [{ queues: [] }, /queues: the list is empty/],
    [{ queues: ["a", "a"] }, /'a': is listed twice/],
    [{ queues: { a: 0 } }, /queues.a 0/],
    [{ slots: NaN }, /slots NaN/],
    [{ stopTimeout: "soon" }, /stopTimeout 'soon'/],
    [{ signals: ["SIGKILL"] }, /signals\[0\]/],
    [{ middleware: [() => {}] }, /middleware\[0\]/],
    [{ logger: {} }, /logger/],
  ];
  for (const [options, message] of cases) {
    assert.throws(() => createWorker(createClient(), { handlers: [Task.stub()], ...options } as WorkerOptions), message);
  }
});

test("keys are those of the protocol", () => {
  const key = deriveKey("01890a5d-ac96-774b-bcce-b302099a8057", "node", 1);
  assert.equal(deriveKey(key, "step", "charge"), "7bc46202-75ed-58c7-9efc-a7ec069f373a");
});

test("a backlog runs once, within the slots", async (t) => {
  const ran: unknown[] = [];
  let running = 0;
  let most = 0;
  const handler = Task.handle(async (n) => {
    most = Math.max(most, ++running);
    await nextTurn();
    ran.push(n);
    running--;
  });
  const { client, queue } = await startWorker(t, [handler], { slots: 37 });
  const run = await client.submit(workflow("backlog").addAll(Array.from({ length: 1000 }, (_, n) => Task.job(n, { queue }))));
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual([ran.length, new Set(ran).size], [1000, 1000]);
  assert.ok(most > 1 && most <= 37, `${most} ran at once`);
});

test("a handler does not see what another has put into an AsyncLocalStorage", async (t) => {
  const tenant = new AsyncLocalStorage();
  t.after(() => tenant.disable());
  const seen = new Set();
  const handler = Task.handle((n) => {
    seen.add(tenant.getStore());
    tenant.enterWith(n);
  });
  const { client, queue } = await startWorker(t, [handler], { slots: 4 });
  await Promise.all(Array.from({ length: 12 }, (_, n) => Task.call(client, n, { queue })));
  assert.deepEqual([...seen], [undefined]);
});

test("pino gets the fields of a line, as the logger of the worker or of its client", async (t) => {
  const lines: Record<string, unknown>[] = [];
  const logger = pino({}, { write: (line) => void lines.push(JSON.parse(line)) }).child({ service: "shop" });
  const handlers = [Task.handle((_, { log }) => log.info("100%s done", { row: 7 }))];
  for (const { client, queue } of [await startWorker(t, handlers, { logger }), await startWorker(t, handlers, {}, { logger })]) {
    await Task.call(client, null, { queue });
  }
  assert.deepEqual(lines.filter(({ row }) => row === 7).map(({ msg }) => msg), ["100%s done", "100%s done"]);
});

test("whatever a handler throws becomes a readable error", async (t) => {
  const cases: [unknown, RegExp][] = [
    [undefined, /^undefined$/],
    ["plain", /^plain$/],
    [{ status: 503 }, /503/],
    [Object.create(null), /{}/],
    [new Error("fetch failed", { cause: new Error("ECONNREFUSED") }), /^fetch failed: ECONNREFUSED$/],
    [toHeddleError("submit", engineFailure("unavailable", "no leader")), /^submit: no leader$/],
    [new TypeError("x is not a function"), /^TypeError: x is not a function\n.*worker.test/],
    [new Error("zero \0, half \udce9" + "é".repeat(50_000)), /^zero \uFFFD, half \uFFFDé/],
  ];
  const { client, queue } = await startWorker(t, [Task.handle((i) => Promise.reject(cases[Number(i)]![0]))]);
  for (const [i, [, reason]] of cases.entries()) await assert.rejects(Task.call(client, i, { queue, retry: { attempts: 1 } }), { reason });
});

test("a result that cannot be stored does not repeat the work", async (t) => {
  const results = [new Map(), "x".repeat(2 << 20), "x".repeat(40 << 20)];
  let runs = 0;
  const { client, queue } = await startWorker(t, [Task.handle(() => results[runs++])]);
  for (const _ of results) await assert.rejects(Task.call(client, null, { queue }), { name: "NoResultError" });
  assert.equal(runs, results.length);
});

test("time limits abort the signal, and one that Node's timers cannot hold does not", async (t) => {
  const handler = Task.handle((millis, { signal, progress }) => {
    progress(3, 10, "rows");
    return sleep(Number(millis), "done", { signal });
  });
  const { client, queue } = await startWorker(t, [handler]);
  assert.equal(await Task.call(client, 20, { queue, timeout: "60d" }), "done");
  const silent = Task.call(client, 1e9, { queue, heartbeatTimeout: 20, retry: { attempts: 1 } });
  await assert.rejects(silent, { reason: /last progress: 3 of 10 rows/, codes: ["heddle.timeout"] });
});

test("steps run once, side by side, and keep a final error with its code", async (t) => {
  const Declined = errorType("declined");
  const worked: string[] = [];
  const seen: unknown[] = [];
  const handler = Task.handle(async (_, { step }) => {
    const charge = step("charge", () => {
      worked.push("charge");
      throw noRetry(new Declined());
    });
    const date = await step("date", () => {
      worked.push("date");
      return new Date(0);
    });
    const parsed = await step("parsed", () => new Date(0), { result: z.coerce.date() });
    seen.push([date, parsed, await charge.catch(Declined.is)]);
    if (seen.length === 1) throw snooze(1);
  });
  const { client, queue } = await startWorker(t, [handler]);
  await Task.call(client, null, { queue });
  assert.deepEqual(worked, ["charge", "date"]);
  assert.deepEqual(seen, Array(2).fill(["1970-01-01T00:00:00.000Z", new Date(0), true]));
});

test("mistakes in a handler name their cure", async (t) => {
  const cases: [(context: JobContext) => unknown, RegExp][] = [
    [({ step }) => Promise.all([step("a", () => 1), step("a", () => 2)]), /already used the step name/],
    [({ step }) => step("a", 5 as never), /pass a function/],
    [({ step }) => step("a", () => Buffer.from("x")).then(Buffer.isBuffer), /ran and its result is used, but the result could not be stored.*bytes/],
    [({ step }) => step("a", () => new Set()).then((set) => set.size), /ran and its result is used, but the result could not be stored.*Set/],
    [({ step }) => step("a", () => [Promise.resolve()]).then(() => {}), /a promise; await it first/],
    [({ step }) => step("a", () => "x".repeat(2 << 20)), /ran, but its result was not stored/],
    [({ step, continueWith }) => step("a", () => continueWith(() => {})), /after the step, or use addNow/],
    [({ continueWith }) => continueWith(async () => {}), /must not be async/],
    [({ continueWith }) => continueWith((group) => group.add(Other.job("x".repeat(2 << 20)))), /args/],
    [({ lastResult }) => lastResult(Task), /was not started by a schedule/],
  ];
  const { client, queue } = await startWorker(t, [Task.handle((i, context) => cases[Number(i)]![0](context))]);
  for (const [i, [, reason]] of cases.entries()) await assert.rejects(Task.call(client, i, { queue }), { reason });
});

test("added jobs run once, with the headers of middleware", async (t) => {
  const added: string[] = [];
  const adder = Task.handle(async (_, { addNow, continueWith, job: { attempt, queue } }) => {
    await addNow("now", (group) => group.add(Other.job(`now ${attempt}`, { queue })));
    continueWith((group) => group.add(Other.job(`later ${attempt}`, { queue, headers: { tenant: "own" } })));
    if (attempt === 1) throw new Error("once more");
  });
  const other = Other.handle((text, { job }) => added.push(`${text} ${job.headers.tenant}`));
  const { client, queue } = await startWorker(t, [adder, other], { middleware: [{ headers: () => ({ tenant: "acme" }) }] });
  await Task.call(client, null, { queue });
  assert.deepEqual(added.sort(), ["later 2 own", "now 1 acme"]);
});

test("a scheduled job reads the last result", async (t) => {
  const Count = job<void, number>("count");
  const { client, queue } = await startWorker(t, [Count.handle(async (_, { lastResult }) => ((await lastResult(Count)) ?? 0) + 1)]);
  await client.putSchedule({ name: queue, cron: "0 0 29 2 *", work: Count.job(undefined, { queue }) });
  for (const expected of [1, 2]) assert.equal(await (await client.triggerSchedule(queue)).result(), expected);
});

test("middleware wraps in order, and cannot hide a failure", async (t) => {
  const events: string[] = [];
  const named = (name: string): WorkerMiddleware => ({
    async attempt({ args }, next) {
      events.push(`${name} ${args}`);
      if (args !== "skip") await next().catch(() => {});
    },
    async step(step, next) {
      await next();
      events.push(`${name} after ${step.name}`);
    },
  });
  const handler = Task.handle((args, { step }) => (args === "fail" ? Promise.reject(noRetry("no")) : step("a", () => 7)));
  const { client, queue } = await startWorker(t, [handler], { middleware: [named("outer"), named("inner")] });
  assert.equal(await Task.call(client, "go", { queue }), 7);
  assert.deepEqual(events, ["outer go", "inner go", "inner after a", "outer after a"]);
  await assert.rejects(Task.call(client, "fail", { queue }), { reason: "no" });
  await assert.rejects(Task.call(client, "skip", { queue }), /without calling next/);
});

test("the engine gets the first and the last lines, and the last progress", async (t) => {
  const handler = Task.handle((_, { log, progress }) => {
    log.debug("not stored");
    log.warn("first", { who: "Ada L", id: 7n, error: new Error("no"), secret: { toJSON: () => "hidden", key: "k" } });
    for (let i = 2; i <= 3000; i++) log.info(`line ${i}`);
    progress(2.6, NaN, "almost");
  });
  const { client, queue } = await startWorker(t, [handler]);
  const { id: workflowId } = await client.submit(Task.job(null, { queue }));
  const wait = { seconds: 5n };
  const texts: string[] = [];
  for (let after = 0n; texts.at(-1) !== "line 3000"; ) {
    const page = await client.raw.progress.logs({ workflowId, after, wait });
    texts.push(...page.lines.map(({ text }) => text));
    after = page.next;
  }
  assert.equal(texts[0], 'first who="Ada L" id=7 error="no" secret="hidden"');
  assert.deepEqual([texts.length, texts[99], texts[100]], [1000, "line 100", "line 2101"]);
  let shown = await client.raw.progress.get({ workflowId });
  while (!shown.progress) shown = await client.raw.progress.get({ workflowId, seen: shown.seen, wait });
  assert.deepEqual([shown.progress.done, shown.progress.note], [3n, "almost"]);
});

test("a codec that fails for a while costs no attempt and repeats no work", async (t) => {
  let decodes = 0;
  let encodes = 0;
  const flaky: Codec = {
    name: "flaky",
    encode: (value) => (++encodes === 2 ? Promise.reject(new Error("down")) : value.toReversed()),
    decode: (value) => (++decodes === 1 ? Promise.reject(new Error("down")) : value.toReversed()),
  };
  const attempts: number[] = [];
  const { client, queue } = await startWorker(t, [Task.handle((_, { job }) => attempts.push(job.attempt))], {}, { codecs: [flaky] });
  assert.equal(await Task.call(client, "secret", { queue }), 1);
  assert.deepEqual([attempts, encodes], [[1], 3]);
});

test("a stop gives back the job of a handler that ignores its signal, and says so", async (t) => {
  const started = gate();
  const listeners = process.listenerCount("SIGHUP");
  const deaf = Task.handle(() => new Promise(() => started.open()));
  const { client, queue, running } = await startWorker(t, [deaf], { stopTimeout: 0, stopGrace: 0, signals: ["SIGHUP"] });
  const run = await client.submit(Task.job(null, { queue }));
  await started.opened;
  process.kill(process.pid, "SIGHUP");
  await assert.rejects(running, { name: "ShutdownError", message: /1 of the handlers/ });
  assert.equal(process.listenerCount("SIGHUP"), listeners);
  await startWorker(t, [Task.stub("done")], { queues: { [queue]: 2, spare: 1 } });
  assert.equal(await run.result(), "done");
});

test("run throws if it is refused or finds no engine's API, and waits for one that is down", async (t) => {
  const asked = gate();
  const server = createServer((request, response) => {
    const status = Number(request.url?.split("/")[1]);
    response.writeHead(status).end(status === 401 ? '{"code":"unauthenticated","message":"no token"}' : "");
    if (status === 502) asked.open();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  const answeredWith = (status: number) => startWorker(t, [Task.stub()], {}, { engine: `http://127.0.0.1:${port}/${status}` });
  await assert.rejects((await answeredWith(401)).running, { name: "DeniedError", message: /HEDDLE_TOKEN/ });
  await assert.rejects((await answeredWith(404)).running, /no Heddle API/);
  const { worker, running } = await answeredWith(502);
  await asked.opened;
  await worker.stop();
  await running;
  await assert.rejects(worker.run(), /already called/);
});
