// What a schema makes of a value stays the same while the work runs.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { test, type TestContext } from "node:test";
import { z } from "zod";
import { submissionOf } from "../src/client/submission.js";
import { CodecChain } from "../src/codec/chain.js";
import { carryOver } from "../src/flow/carry-over.js";
import { argsDifference } from "../src/flow/compare.js";
import { createClient, flow, job, newRunId, type Schema, signal, workflow } from "../src/index.js";
import { decodeValue, encodeValue } from "../src/values/json.js";
import { sharedEngine, uniqueName } from "./support/engine.js";
import { quickRetries, startWorker } from "./support/worker.js";

const id = z.string().default(() => randomUUID());
const cents = z.string().transform((euros) => Number(euros) * 100);
const withId = z.object({ id });

function stored(args: Schema<unknown>, value: unknown): unknown {
  return decodeValue(job("k", { args }).job(value).args);
}

function collectWarnings(t: TestContext): () => string {
  const { mock } = t.mock.method(console, "error", () => {});
  return () => mock.calls.map((call) => call.arguments.join(" ")).join("\n");
}

test("the input is stored with its defaults, and without what the schema strips", (t) => {
  const warnings = collectWarnings(t);
  class Money {
    readonly #currency: string | undefined;
    constructor(currency?: string) {
      this.#currency = currency;
    }
    get currency() {
      return this.#currency;
    }
  }
  const one = z.number().default(1);
  const cases: [Schema<unknown>, unknown, unknown][] = [
    [z.object({ one, cents }), { cents: "5", secret: "x" }, { cents: "5", one: 1 }],
    [z.array(z.object({ one })), [{ secret: "x" }, { one: 2 }], [{ one: 1 }, { one: 2 }]],
    [one, undefined, 1],
    [one.transform((n) => n * 100), undefined, undefined],
    [z.object({ one, scaled: one.transform((n) => n * 100) }), { secret: "x" }, { one: 1 }],
    [z.object({ user: z.object({ name: z.string() }) }).transform(({ user }) => user), { user: { name: "a", secret: "x" } }, { user: { name: "a" } }],
    [z.object({ n: z.number() }).transform(({ n }) => ({ n, twice: 2 * n })), { n: 1 }, { n: 1 }],
    [z.object({ currency: z.string().optional() }).transform((o) => ({ money: new Money(o.currency) })), { currency: "EUR" }, { currency: "EUR" }],
    [z.looseObject({ one }), { more: 2 }, { more: 2, one: 1 }],
    [z.object({ tags: z.array(z.string()).transform((tags) => new Set(tags)) }), { tags: ["a"], secret: "x" }, { tags: ["a"] }],
  ];
  for (const [schema, given, expected] of cases) assert.deepEqual(stored(schema, given), expected);
  assert.equal(warnings(), "");

  assert.deepEqual(Object.keys(stored(z.object({ id, code: id.transform((text) => `c-${text}`) }), { secret: "x" }) as object), ["id"]);
  assert.match(warnings(), /gives the field "code" a different value on every attempt/);
});

test("a large integer is a number or a bigint, as its schema wants", () => {
  const Sample = job("sample", { args: z.object({ at: z.number(), id: z.bigint() }) });
  const args = { at: 1.7e18, id: 17n * 10n ** 17n };
  assert.deepEqual(Sample.readArgs(Sample.job(args).args), args);
  assert.throws(() => stored(z.number(), 2n ** 53n + 1n), /expected number/);
});

test("a default changes neither a unique key nor a stored child, and the runs of a schedule do not share it", () => {
  const Order = job("order", { args: z.object({ id, item: z.string() }) });
  const order = (item: string, options = {}) => Order.job({ item, secret: "x" } as { item: string }, options);
  assert.equal(order("a", { uniqueByArgs: true }).uniqueKey, job<unknown>("order", { uniqueByArgs: true }).job({ item: "a", secret: "x" }).uniqueKey);
  for (const earlier of [order("a").args, encodeValue({ item: "a", secret: "x" }), encodeValue({ item: "a", secret: "y" })]) {
    assert.equal(argsDifference(Order.schemas.args, earlier, order("a")), undefined);
    assert.equal(argsDifference(Order.schemas.args, earlier, order("b")), "they have another value");
  }
  const alone = submissionOf(order("a"), new CodecChain(undefined)).work;
  const graph = submissionOf(workflow("w").addAll([order("a")]), new CodecChain(undefined)).work;
  for (const work of [alone, graph.case === "graph" ? graph.value.nodes[0]!.node : undefined]) {
    assert.deepEqual(work?.case === "job" && decodeValue(work.value.args), { item: "a" });
  }
});

const client = createClient({ engine: (await sharedEngine()).url, retryFor: "5m" });
const item = z.object({ id, item: z.string() });
const itemWithSecret = (name: string) => ({ item: name, secret: "x" });

test("work can be submitted again under its id, also if an earlier release was first", async () => {
  const queue = uniqueName("repeat");
  const shapes = (args?: typeof item) => {
    const [Order, Trip] = [job<unknown>("order", { args, queue }), flow<unknown>("trip", { args, queue })];
    const graphOf = (value: unknown) => {
      const graph = workflow("w");
      graph.batch("inner").addAll([job("plain", { queue }).job(), Order.job(value)]);
      return graph.addAll([Trip.job(value)]);
    };
    return [(value: unknown) => Order.job(value), (value: unknown) => Trip.job(value), graphOf];
  };
  // Without a schema, a value is stored as earlier releases have stored it.
  for (const firstShapes of [shapes(item), shapes()]) {
    for (const [i, workOf] of shapes(item).entries()) {
      const options = { id: newRunId() };
      const run = await client.submit(firstShapes[i]!(itemWithSecret("a")), options);
      assert.equal((await client.submit(workOf(itemWithSecret("a")), options)).id, options.id);
      await assert.rejects(client.submit(workOf(itemWithSecret("b")), options), { name: "AlreadyExistsError" });
      await run.cancel({ force: true });
    }
  }
});

test("a signal can be sent again, before its wait is reached and after the workflow has ended", async (t) => {
  const warnings = collectWarnings(t);
  const [Paid, Go] = [signal("paid", { value: item }), signal("go")];
  for (const first of [Paid, signal<unknown>("paid")]) {
    const graph = workflow("w");
    graph.add(Paid.wait({ name: "paid" })).after(graph.add(Go.wait({ name: "go" })));
    const run = await client.submit(graph);
    assert.equal(await first.send(run, "paid", itemWithSecret("a")), true);
    assert.equal(await Paid.send(run, "paid", itemWithSecret("a")), true);
    assert.equal(await Paid.send(run, "paid", itemWithSecret("b")), false);
    await Go.send(run, "go");
    await run.wait();
    assert.equal(await Paid.send(run, "paid", itemWithSecret("a")), true);
    await assert.rejects(Paid.send(run, "paid", itemWithSecret("b")), { name: "RefusedError" });
  }
  assert.match(warnings(), /signal "paid": the schema gives the field "id" a different value/);
});

test("a stored uniqueByArgs makes its key from the arguments as they are passed", async () => {
  const kind = uniqueName("unique");
  await client.putKind(job(kind, { uniqueByArgs: true, queue: kind }));
  const earlier = await client.submit(job<unknown>(kind).job(itemWithSecret("a")));
  const submit = (name: string) => client.submit(job(kind, { args: item }).job(itemWithSecret(name)));
  assert.equal((await submit("a")).id, earlier.id);
  assert.notEqual((await submit("b")).id, earlier.id);
  const ofTenant = await client.submit(job<unknown>(kind).job(itemWithSecret("a"), { tenant: "acme" }));
  assert.notEqual(ofTenant.id, earlier.id);
  assert.equal((await client.submit(job(kind, { args: item }).job(itemWithSecret("a"), { tenant: "acme" }))).id, ofTenant.id);
  const schedule = { name: kind, cron: "0 0 29 2 *", work: job(kind, { args: item }).job(itemWithSecret("a")) };
  for (const put of [() => client.putSchedule(schedule), () => client.applySchedules(kind, [schedule])]) {
    await put();
    assert.equal((await client.triggerSchedule(kind)).id, earlier.id);
    await client.deleteSchedule(kind);
  }
});

test("again does not transform what the function passes on", () => {
  const sorted = z.array(z.number()).transform((list) => list.toSorted());
  const cases: [Schema<unknown>, unknown, unknown, unknown][] = [
    [z.object({ n: z.number(), cents }), { n: 1, cents: "5" }, { n: 2, cents: 500 }, { n: 2, cents: "5" }],
    [z.array(z.object({ cents })), [{ cents: "1" }, { cents: "2" }], [{ cents: 200 }], [{ cents: "2" }]],
    [z.object({ tags: z.string().transform((text) => text.split(",")) }), { tags: "a,b" }, { tags: ["a", "b"] }, { tags: "a,b" }],
    [z.object({ sorted, cents }), { sorted: [3, 1, 2], cents: "5" }, { sorted: [2, 3], cents: 500 }, { sorted: [2, 3], cents: "5" }],
    [z.string().trim(), " a", " b", " b"],
    [z.object({ cents }), { cents: "5" }, { cents: "6" }, { cents: "6" }],
  ];
  for (const [schema, before, passed, input] of cases) assert.deepEqual(carryOver(schema, encodeValue(before), passed), input);
});

test("every reader of a value sees the same default, in every attempt and round", async (t) => {
  const seen = new Map<string, Set<unknown>>();
  const note = (place: string, value: { id: string } | undefined) => seen.set(place, (seen.get(place) ?? new Set()).add(value?.id));
  const Child = job("child", { args: withId, result: withId, retry: quickRetries });
  const Ask = signal("ask", { value: withId, reply: withId });
  const Parent = flow("parent", { args: z.object({ id, month: z.number(), cents }), result: z.object({ id, cents: z.number() }) });
  const { client, queue } = await startWorker(t, [
    Child.handle(async (args, { step, job: { id: place, attempt } }) => {
      note(`arguments of ${place}`, args);
      note(`step of ${place}`, await step("s", () => ({}), { result: withId }));
      if (attempt === 1) throw new Error("once more");
      return {};
    }),
    Parent.handle(async (f, args) => {
      note("arguments of the flow", args);
      if (args.month < 3) return Parent.again({ ...args, month: args.month + 1 });
      note("message", await Ask.receive(f));
      f.reply({});
      note("step", await f.step("s", () => ({}), { result: withId }));
      note("child", await Child.run(f, {}, { queue: ownQueue() }));
      const results = await Child.map(f, [{}, { id: "given" }], { queue: ownQueue() });
      results.forEach((result, i) => note(`map ${i}`, result));
      await f.sleep("one more round", 1);
      return { cents: args.cents };
    }),
  ]);
  const ownQueue = (): string => queue;
  const run = await client.submit(Parent.job({ month: 1, cents: "5" }, { queue }));
  for (let i = 0; i < 2; i++) {
    note("reply", await Ask.request(run, {}, { id: "once" }));
    note("result", await run.result());
  }
  assert.equal((await run.result()).cents, 500);
  assert.equal(seen.size, 14);
  for (const [place, ids] of seen) assert.deepEqual([ids.size, ids.has(undefined)], [1, false], place);
});

test("a job that is awaited and never used is reported with its line", () => {
  const program = `import { job, workflow } from "${new URL("../src/index.js", import.meta.url)}";
    await job("forgotten").job();
    const build = async () => job("returned").job();
    const graph = workflow("w").addAll([await build()]);
    await (await import("${new URL("../src/graph/encode.js", import.meta.url)}")).encodeGraph(graph, {});`;
  const { stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8" });
  assert.match(stderr, /^\S+ WARN a job of kind "forgotten" was awaited at .*:2:\d+\)?, which does not run it; .*\n$/);
});
