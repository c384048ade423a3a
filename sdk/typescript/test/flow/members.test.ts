// Uses each member of the API without await, and in the wrong place.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Flow } from "../../src/flow/flow.js";
import { Future } from "../../src/flow/future.js";
import { createClient, job, newRunId, retryAfter, signal, snooze, throttled } from "../../src/index.js";
import { startProxy } from "../support/proxy.js";
import { Main, playAlone } from "./alone.js";

type Use = (f: Flow) => unknown;

const Go = signal("go");
const Child = job<number>("child");
const question = { title: "Send it?" };

const waits: Record<string, Use> = {
  sleep: ({ sleep }) => sleep("pause", "3d"),
  sleepUntil: ({ sleepUntil }) => sleepUntil("due", new Date()),
  first: ({ first }) => first("which", { Go }),
  ask: ({ ask }) => ask("ok", question),
  receive: (f) => Go.receive(f),
};

const work: Record<string, Use> = {
  step: ({ step }) => step("work", () => 1),
  run: (f) => Child.run(f, 1),
  map: (f) => Child.map(f, [1]),
  get: (f) => Child.start(f, 1).get(),
};

const withoutPromise: Record<string, Use> = {
  start: (f) => Child.start(f, 1),
  cancel: (f) => Child.start(f, 1).cancel(),
  startAsking: ({ startAsking }) => startAsking("ok", question),
  reply: ({ reply }) => reply(),
  reject: ({ reject }) => reject("no"),
  publish: ({ publish }) => publish(1),
  undo: ({ undo }) => undo(() => {}),
  since: ({ since }) => since("change"),
};

const allowedInSteps: Record<string, Use> = {
  runId: ({ runId }) => runId,
  log: ({ log }) => log.info("hello"),
  now: ({ now }) => now(),
  path: ({ path }) => path(),
  fail: ({ fail }) => fail("no"),
};

async function assertStuck(name: string, why: RegExp, code: Use): Promise<void> {
  assert.match(`${name}: ${(await playAlone(code)).whyStuck}`, why);
}

function inUndo(use: Use): Use {
  return (f) => {
    f.undo(() => use(f));
    throw f.fail("sold out");
  };
}

test("the lists have every member of a flow and a future", () => {
  const listed = { ...waits, ...work, ...withoutPromise, ...allowedInSteps };
  const members = [Flow, Future].flatMap(({ prototype }) => Object.getOwnPropertyNames(prototype));
  assert.deepEqual(members.filter((name) => !(name in listed)), ["peek", "toJSON"]); // Users call neither.
});

test("nothing runs after a wait that is not awaited", async () => {
  let sent = 0;
  const nextLines: Use[] = [(f) => f.step("send", () => sent++), (f) => f.fail("too late"), () => "done"];
  for (const [name, wait] of Object.entries(waits)) {
    for (const next of nextLines) {
      const code: Use = (f) => {
        wait(f);
        return next(f);
      };
      await assertStuck(name, /await it at once/, code);
      await assertStuck(name, /await it at once/, inUndo(code));
    }
  }
  assert.equal(sent, 0);
});

test("every way to wait for a promise counts", async () => {
  const ways: ((promise: Promise<unknown>) => unknown)[] = [
    (promise) => promise,
    async (promise) => void (await promise),
    (promise) => promise.then(String),
    (promise) => promise.catch(String),
    (promise) => promise.finally(String),
    (promise) => Promise.all([promise, promise]),
    (promise) => Promise.allSettled([promise, promise]),
    (promise) => Promise.any([promise, promise]),
    (promise) => Promise.race([promise, promise]),
    (promise) => new Promise((resolve) => resolve(promise)),
  ];
  for (const way of ways) {
    for (const wait of Object.values(waits)) assert.ok((await playAlone((f) => way(wait(f) as Promise<unknown>))).parked, `${way} ${wait}`);
  }
});

test("work that is never awaited is logged, and makes an undo function stuck", async () => {
  for (const [name, use] of Object.entries(work)) {
    const code: Use = async (f) => {
      use(f);
      await f.step("next", () => {});
    };
    assert.match((await playAlone(code)).log, /without awaiting its call/, name);
    await assertStuck(name, /did not await its call/, inUndo(code));
    await assertStuck(name, /a promise; await it first/, (f) => ({ result: use(f) }));
  }
});

test("a failed branch is logged unless the function awaits it in the end", async () => {
  for (const awaits of [false, true]) {
    const { log } = await playAlone(async (f) => {
      const branch = f.step("charge", () => f.fail("declined")).then(String);
      await f.step("ship", () => setImmediate());
      if (awaits) await branch.catch(String);
    });
    assert.equal(log, awaits ? "" : "the flow returned without awaiting a branch that failed: charge failed: declined");
  }
});

test("a failure that reaches the function is not logged as that of a branch", async () => {
  const branch = async (f: Flow) => f.step("charge", () => f.fail("declined"));
  const codes: Use[] = [
    () => JSON.parse("{"),
    branch,
    (f) => Promise.all([branch(f), branch(f)]),
    (f) => Promise.allSettled([branch(f)]).then(String),
    (f) => Promise.any([branch(f), branch(f)]),
    (f) => Promise.race([branch(f), branch(f)]).finally(String),
  ];
  for (const code of codes) {
    const { log } = await playAlone((f) => {
      f.undo(() => {});
      return code(f);
    });
    assert.equal(log, "", String(code));
  }
});

test("an endless loop without await does not block the worker", async () => {
  for (const name of ["sleep", "receive", "step"]) {
    const use = (waits[name] ?? work[name])!;
    await assertStuck(name, /await each call of the loop/, (f) => {
      for (;;) use(f);
    });
  }
});

test("a step can neither make a call nor wait for one", { timeout: 120_000 }, async () => {
  for (const [name, use] of Object.entries({ ...waits, ...work, ...withoutPromise })) {
    await assertStuck(name, /made a call inside a step/, (f) => f.step("outer", () => use(f)));
  }
  for (const [name, use] of Object.entries({ ...waits, ...work })) {
    await assertStuck(name, /awaited its call ".*" inside a step/, (f) => {
      const promise = use(f);
      return Promise.all([promise, f.step("outer", async () => await promise)]);
    });
  }
  for (const use of Object.values(allowedInSteps)) assert.equal((await playAlone((f) => f.step("outer", () => use(f)))).whyStuck, "");
});

test("other mistakes name their cure", async () => {
  const methodsWithName = ["step", "sleep", "sleepUntil", "first", "ask", "startAsking"] as const;
  const mistakes: [RegExp, ...Use[]][] = [
    [/add return before the call/, () => void Main.again(), (f) => Main.again() && Main.again() && Go.receive(f)],
    [/return it instead/, () => Promise.reject(Main.again())],
    [/return that from the flow function/, (f) => f.step("a", () => Main.again()), inUndo(() => Main.again())],
    [/wait with f.sleep/, ...[snooze(1), retryAfter("busy", 1), throttled("api")].map((error) => () => Promise.reject(error))],
    [/omit unique/, (f) => Child.run(f, 1, { unique: "a" } as object), (f) => Child.map(f, [1], { unique: "a" } as object)],
    [/pass uniqueByArgs: false/, (f) => job("once", { uniqueByArgs: true }).run(f, undefined)],
    [/needs a name/, ...methodsWithName.map((method) => (f: Flow) => Reflect.apply(f[method], f, [{}]))],
    [/use f.sleepUntil/, (f) => f.sleep("due", new Date() as never)],
    [/await it first/, (f) => Child.map(f, f.step("list", () => [1]) as never)],
    [/read its body; return small, plain data/, (f) => f.step("fetch", () => new Response()).then(({ ok }) => ok)],
    [/a promise; await it first/, (f) => f.step("send", () => [1].map(async () => {})).then(() => {})],
    [/await its get/, (f) => Child.start(f, 1)],
    [/Signal instead of Signal\.receive/, (f) => f.first("which", { go: Go.receive(f), late: f.sleep("late", 1) } as never)],
    [/set retry.backoff/, (f) => Child.run(f, 1, { retry: { initial: 5 } })],
  ];
  for (const [cure, ...codes] of mistakes) {
    for (const [i, code] of codes.entries()) await assertStuck(`case ${i}`, cure, code);
  }
});

test("a finally block may wait after again", async () => {
  const { parked } = await playAlone((f) => Promise.resolve(Main.again()).finally(() => f.sleep("rest", "1h")));
  assert.ok(parked);
});

test("a finally block may run a step after again", async () => {
  const { round } = await playAlone((f) => Promise.resolve(Main.again()).finally(() => f.step("tidy", () => {})));
  assert.ok(round?.again);
});

test("a client sends nothing from the function of a flow", async (t) => {
  const proxy = await startProxy(t);
  const client = createClient({ engine: proxy.url });
  const run = client.run(newRunId());
  const requests: (() => Promise<unknown>)[] = [
    () => client.submit(Child.job(1)),
    () => client.submitMany([Child.job(1)]),
    () => client.submit(Child.job(1), { tx: () => assert.fail("written") }),
    () => Child.call(client, 1),
    () => Go.post(run, undefined),
    () => Go.requestTo(client, "key", undefined),
    () => Go.send(run, "path", undefined),
    () => client.triggerSchedule("nightly"),
    () => client.raw.queues.list({}),
    () => run.cancel(),
    () => run.dismiss(),
    () => run.result(),
  ];
  for (const request of requests) {
    for (const code of [request, () => void request(), () => request().catch(String), inUndo(request)]) {
      await assertStuck(String(request), /uses a client .* move the call into f.step/, code);
    }
  }
  await playAlone((f) => f.step("list", () => client.raw.queues.list({}).then(() => {})));
  assert.deepEqual(proxy.requests.map(({ method }) => method), ["List"]);
});
