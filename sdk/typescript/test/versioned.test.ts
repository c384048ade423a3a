// Old code leaves alone the work that newer code has written.
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { Ending } from "../src/gen/heddle/v1/worker_pb.js";
import { flow, type Flow, type Handler, job, type JobContext, type Schema, signal, snooze, type WorkerMiddleware, workflow } from "../src/index.js";
import { Versioning } from "../src/jobs/versioning.js";
import { testEngine } from "../src/testing/index.js";
import { encodeValue } from "../src/values/json.js";
import { applySchema } from "../src/values/schema.js";
import { storeOldHistories } from "./flow/old-histories.js";
import { gate, startWorker } from "./support/worker.js";

const ignore = () => {};
const client = { logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } };
const oldClaim = z.object({ id: z.number() });
const newClaim = oldClaim.extend({ cents: z.number() });
const claim = { id: 7, cents: 490 };
const unknownCents = /waits for newer code: this worker does not know the field "cents"/;
const Go = signal("go");

function read(schema: Schema<unknown> | undefined, value: unknown, known: string[] = []): unknown {
  return new Versioning(known, "this kind").read(schema, encodeValue(value), "the arguments");
}

test("only a field that is unknown, unlisted and not blank is declined", () => {
  for (const object of [z.object, z.strictObject] as (typeof z.object)[]) {
    const schema = object({ items: z.array(object({ id: z.number() })) });
    const message = /^waits for newer code: this worker does not know the field "items.cents" in the arguments; if you added it, deploy .* add versioned: \["items.cents"\]/;
    assert.throws(() => read(schema, { items: [{ id: 1 }, claim] }), { message });
    assert.throws(() => read(schema, { items: [claim] }, ["cents"]), { message });
    assert.deepEqual(read(schema, { items: [claim], old: { a: 1 } }, ["items.cents", "old"]), { items: [{ id: 7 }] });
    assert.deepEqual(read(schema, { items: [], a: 0, b: "", c: null, d: [], e: { f: false } }), { items: [] });
    assert.throws(() => read(object({ items: z.record(z.string(), object({ id: z.number() })) }), { items: { ada: claim } }), { message });
    assert.throws(() => read(object({}), { cents: 1 }), /waits for newer code/);
  }
  const keepers = [undefined, z.unknown(), z.record(z.string(), z.number()), oldClaim.loose(), z.union([z.string(), newClaim])];
  for (const schema of keepers) assert.deepEqual(read(schema, claim), claim);
  assert.deepEqual(read(newClaim.transform(({ cents }) => ({ amount: cents })), claim), { amount: 490 });
});

test("a value that does not fit is declined without being quoted, and a missing codec keeps its error", () => {
  const schema = z.object({ id: z.number({ error: ({ input }) => String(input) }) });
  const message = 'waits for newer code: this worker cannot decode the arguments: the schema rejects the field "id"';
  assert.throws(() => read(schema, { id: "secret" }), { message });
  assert.throws(() => new Versioning([], "this kind").read(undefined, Buffer.from("secret"), "it"), /waits for newer code: .* not JSON/);
  assert.throws(() => read(schema, ["heddle_codec", 1, ["aes-gcm"], ""]), { name: "CodecError" });
});

test("a discriminated union does not take a field of another variant for known", () => {
  const schema = z.discriminatedUnion("type", [newClaim.extend({ type: z.literal("a") }), oldClaim.extend({ type: z.literal("b") })]);
  assert.throws(() => read(schema, { type: "b", ...claim }), unknownCents);
});

test("the option is a list of names", () => {
  for (const declare of [job, flow, signal] as ((name: string, options: object) => unknown)[]) {
    assert.throws(() => declare("k", { versioned: true }), /versioned true: .*use \[\]/);
    assert.throws(() => declare("k", { versioned: [""] }), /versioned\[0\]/);
  }
});

function kindsOf(schema: Schema<unknown>, versioned: string[] = []) {
  return {
    schema,
    Main: flow<unknown>("main", { args: schema, versioned }),
    Reader: job<unknown>("reader", { args: schema, versioned, retry: { attempts: 1 } }),
    Source: job<unknown>("source", { args: schema, result: schema, versioned }),
    Claimed: signal<unknown>("claimed", { value: schema, versioned }),
  };
}

type Kinds = ReturnType<typeof kindsOf>;
const older = kindsOf(oldClaim);
const newer = kindsOf(newClaim.partial());
const blank = { id: 1 };

const readsOfFlows: Record<string, (f: Flow, kinds: Kinds, args: unknown) => unknown> = {
  arguments: (_f, _kinds, args) => args,
  step: (f, { schema }) => f.step("load", () => claim, { result: schema }),
  run: (f, { Source }) => Source.run(f, blank),
  map: async (f, { Source }) => (await Source.map(f, [blank]))[0],
  receive: (f, { Claimed }) => Claimed.receive(f),
  "arguments of a child": (f, { Reader, schema }) => Reader.run(f, applySchema(schema, claim)),
  "arguments of a named child": (f, { Reader, schema }) => Reader.run(f, applySchema(schema, claim), { name: "named" }),
  "arguments of a map": async (f, { Reader, schema }) => (await Reader.map(f, [applySchema(schema, claim)]))[0],
};

for (const [name, readValue] of Object.entries(readsOfFlows)) {
  test(`an unknown field declines a flow, even after a cancel, until it is known or listed: ${name}`, async () => {
    const refunds: unknown[] = [];
    const main = (kinds: Kinds) => kinds.Main.handle(async (f, args) => {
      let value: unknown;
      f.undo(() => f.step("refund", () => refunds.push(value)));
      value = await readValue(f, kinds, args);
      await Go.receive(f);
    });
    await using t = await testEngine({ handlers: [main(newer), newer.Source.stub(claim), newer.Reader.stub(claim)], allowStuck: true, client });
    const run = await t.submit(newer.Main.job(name === "arguments" ? claim : blank));
    await newer.Claimed.post(run, claim);
    await t.drain();

    // Without the list, one field more and one less would look like a rename.
    await t.release([main(kindsOf(oldClaim.extend({ note: z.string().optional() }), ["cents"]))]);
    assert.deepEqual((await t.preview()).of(run.id), []);

    await t.release([main(older)]);
    const report = await t.preview();
    assert.throws(() => report.check(), /waits for newer code.*add versioned: \["cents"\] to the declaration of/);
    await run.cancel();
    await t.drain();
    assert.match(String((await run.status()).stuck), unknownCents);

    await t.release([main(newer)]);
    assert.equal(await run.wait(), "cancelled");
    assert.deepEqual(refunds, [claim]);
  });
}

async function first<T>(members: AsyncIterable<T>): Promise<T> {
  return (await members[Symbol.asyncIterator]().next()).value;
}

const readsOfHandlers: Record<string, (context: JobContext, kinds: Kinds, args: unknown) => unknown> = {
  arguments: (_context, _kinds, args) => args,
  result: (context, { Source }) => Source.result(context, "batch/source"),
  results: async (context, { Source }) => (await first(Source.results(context, "batch"))).value,
  allResults: async (context, { Source }) => (await first(Source.allResults(context, "batch"))).value,
  resultOf: ({ client, runId }, { Source }) => Source.resultOf(client.run(runId), "batch/source"),
  allResultsOf: async ({ client, runId }, { Source }) => (await first(Source.allResultsOf(client.run(runId), "batch"))).value,
  "a caught error": (context, { Source }) => Source.result(context, "batch/source").catch(() => "nothing"),
  "an error that a step catches": (context, { Source }) => context.step("a", () => Source.result(context, "batch/source").catch(() => "nothing")),
  "an error of an inner step": (context, { Source }) =>
    context.step("outer", () => context.step("inner", () => Source.result(context, "batch/source")).catch(() => "nothing")),
  "a step after the error": (context, { Source }) => Source.result(context, "batch/source").catch(ignore).then((got) => context.step("a", () => got)),
  signal: (context, { Claimed }) => Claimed.result(context, "claimed"),
};

for (const [name, readValue] of Object.entries(readsOfHandlers)) {
  test(`an unknown field declines a job, which keeps its only attempt: ${name}`, async () => {
    const reader = (kinds: Kinds) => kinds.Reader.handle((args, context) => readValue(context, kinds, args));
    await using t = await testEngine({ handlers: [reader(older), newer.Source.stub(claim)], allowStuck: true, client });
    const graph = workflow("claims");
    const batch = graph.batch("batch");
    batch.add(newer.Source.job(blank, { name: "source" }));
    const wait = graph.add(newer.Claimed.wait({ name: "claimed" }));
    graph.add(newer.Reader.job(name === "arguments" ? claim : blank, { name: "reader" })).after(batch, wait);
    const run = await t.submit(graph);
    await newer.Claimed.send(run, "claimed", claim);
    await t.drain();
    assert.deepEqual(await older.Source.resultOf(run, "batch/source"), { id: 7 }, "a client reads what it knows");

    await t.release([reader(newer)]);
    await t.advance("1m");
    assert.deepEqual(await newer.Reader.resultOf(run, "reader"), claim);
  });
}

test("a job declines the stored result of its step, which fails a test", async () => {
  const reader = ({ Reader, schema }: Kinds) => Reader.handle(async (_, { step }) => {
    await step("load", () => claim, { result: schema });
    throw snooze("1h");
  });
  await using t = await testEngine({ handlers: [reader(newer)], client });
  await t.submit(newer.Reader.job(blank));
  await t.drain();
  await t.release([reader(older)]);
  await assert.rejects(t.advance("1h"), unknownCents);
});

test("a job declines the last result of its schedule", async () => {
  await using t = await testEngine({ handlers: [newer.Source.stub(claim)], client });
  await t.client.putSchedule({ name: "claims", cron: "0 * * * *", work: newer.Source.job(blank) });
  await t.advance("1h");
  await t.release([older.Source.handle((_, { lastResult }) => lastResult(older.Source))]);
  await assert.rejects(t.advance("1h"), unknownCents);
});

test("a flow is declined by a result that its step reads, even if the step catches the error", async () => {
  await using t = await testEngine({ handlers: [newer.Source.stub(claim)], allowStuck: true, client });
  const source = await t.submit(newer.Source.job(blank));
  await t.drain();
  const main = ({ Main, Source }: Kinds) => Main.handle((f) => f.step("read", () => Source.resultOf(source).catch(() => "nothing")));
  await t.release([main(older)]);
  const run = await t.submit(newer.Main.job(blank));
  await t.drain();
  assert.match(String((await run.status()).stuck), unknownCents);
  await t.release([main(newer)]);
  assert.deepEqual(await run.result(), claim);
});

for (const name of ["arguments of a job", "arguments of a flow", "message"]) {
  test(`without the option, an unknown field is declined only if a schema has written it: ${name}`, async () => {
    const release = (schema?: Schema<unknown>) => {
      const [Job, Main] = [job<unknown>("job", { args: schema }), flow<unknown>("main", { args: schema })];
      const Claimed = signal<unknown>("claimed", { value: schema });
      return { Job, Main, Claimed, handlers: [Job.handle((args) => args), Main.handle((f, args) => (name === "message" ? Claimed.receive(f) : args))] };
    };
    await using t = await testEngine({ handlers: release(oldClaim).handlers, client });
    async function send({ Job, Main, Claimed }: ReturnType<typeof release>) {
      const run = await t.submit(name === "arguments of a job" ? Job.job(claim) : Main.job(name === "message" ? blank : claim));
      if (name === "message") await Claimed.post(run, claim);
      return run;
    }
    assert.deepEqual(await (await send(release())).result(), { id: 7 });

    const marked = await send(release(newClaim.partial()));
    await assert.rejects(t.drain(), unknownCents);
    await t.release(release(newClaim.partial()).handlers);
    await t.advance("1m");
    assert.deepEqual(await marked.result(), claim);
  });
}

for (const name of ["job", "new history", "old history"]) {
  test(`without the option, an unknown field in a step's result is declined, except in an old history: ${name}`, async (context) => {
    if (name === "old history") storeOldHistories(context);
    const [Job, Main] = [job("job"), flow("main")];
    const handlers = (result: Schema<unknown>) => [
      Job.handle((_, { step }) => step("load", () => claim, { result }).then(() => Promise.reject(snooze("1h")))),
      Main.handle((f) => f.step("load", () => claim, { result }).then((loaded) => f.sleep("pause", "1h").then(() => loaded))),
    ];
    await using t = await testEngine({ handlers: handlers(newClaim), client });
    const run = await t.submit(name === "job" ? Job.job() : Main.job());
    await t.drain();
    await t.release(handlers(oldClaim));
    if (name !== "old history") return await assert.rejects(t.advance("1h"), unknownCents);
    await t.advance("1h");
    assert.deepEqual(await run.result(), { id: 7 });
  });
}

for (const name of ["Reader", "Main"] as const) {
  test(`a step that succeeds beside a decline runs once: ${name}`, async () => {
    await using t = await testEngine({ handlers: [newer.Source.stub(claim)], allowStuck: true, client });
    const source = await t.submit(newer.Source.job(blank));
    await t.drain();
    let mails = 0;
    const hasRead = gate();
    async function send() {
      await hasRead.opened;
      await source.status(); // The other step ends meanwhile.
      return ++mails;
    }
    function handlers({ Main, Reader, Source }: Kinds) {
      const load = () => Source.resultOf(source).finally(() => hasRead.open());
      return [
        Main.handle((f) => Promise.all([f.step("mail", send), f.step("read", load)])),
        Reader.handle((_, { step }) => Promise.all([step("mail", send), step("read", load)])),
      ];
    }
    await t.release(handlers(older));
    const run = await t.submit(newer[name].job(blank));
    await t.drain();
    await t.release(handlers(newer));
    await t.advance("1m");
    assert.deepEqual(await run.result(), [1, claim]);
  });
}

test("code does not decline what it has written under a schema that makes an instance of a class", async () => {
  class User {
    constructor(readonly fields: { id: number }) {}
  }
  const { schema, Main, Source, Claimed } = kindsOf(oldClaim.transform((fields) => new User(fields)));
  const row = { id: 1, etag: "x" };
  const source = Source.handle((_, { step }) => step("load", () => row, { result: schema }).then(() => row));
  const main = Main.handle(async (f, args) => [
    args, await f.step("load", () => row, { result: schema }), await Source.run(f, row), await Claimed.receive(f),
  ]);
  await using t = await testEngine({ handlers: [main, source], client });
  const run = await t.submit(Main.job(row));
  await Claimed.post(run, row);
  assert.deepEqual(await run.result(), Array(4).fill({ fields: { id: 1 } }));
});

test("an unknown message stays unread, and those before it are handled", async () => {
  const main = ({ Claimed }: Kinds) => flow("cart").handle(async (f) => {
    f.publish(await Claimed.receive(f));
    await f.first("next", { Claimed, late: "1h" });
    return Claimed.receive(f);
  });
  await using t = await testEngine({ handlers: [main(older)], allowStuck: true, client });
  const run = await t.submit(flow("cart").job());
  for (const message of [blank, claim]) await newer.Claimed.post(run, message);
  await t.drain();
  assert.match(String((await run.status()).stuck), unknownCents);
  assert.match(String((await run.status()).stuck), /unread message number 2/);
  assert.deepEqual(await run.published(), blank);
  await t.release([main(newer)]);
  assert.deepEqual(await run.result(), claim);
});

test("a since needs no list, but code without it declines the flow until it lists the change", async () => {
  const changes = ["postage", "ticket#12", "x".repeat(190)];
  const sell = (versioned: string[] | undefined, asks: string[]): Handler => flow("sell", { versioned }).handle(async (f) => {
    for (const change of [...asks, ...asks]) f.since(change);
    await Go.receive(f);
  });
  await using t = await testEngine({ handlers: [sell(undefined, changes)], allowStuck: true, client });
  const run = await t.submit(flow("sell").job());
  await t.drain();
  assert.equal((await run.status()).stuck, undefined);

  await Go.post(run);
  for (const versioned of [undefined, changes.slice(1)]) {
    await t.release([sell(versioned, [])]);
    await t.drain();
    assert.match(String((await run.status()).stuck), /waits for newer code: this worker does not know the change "postage"/);
  }

  await t.release([sell(changes, [])]);
  assert.equal(await run.wait(), "succeeded");
});

test("an old history keeps the old branch that a worker has taken, even if its kind becomes versioned", async (context) => {
  storeOldHistories(context);
  const steps: string[] = [];
  const sell = (hasChange: boolean, versioned?: string[]) => flow("sell", { versioned }).handle(async (f) => {
    const branch = hasChange && f.since("postage") ? "new" : "old";
    for (const name of [`${branch} charge`, `${branch} invoice`, `${branch} receipt`]) {
      await Go.receive(f);
      await f.step(name, () => steps.push(name));
    }
  });
  await using t = await testEngine({ handlers: [sell(true)], client });
  const run = await t.submit(flow("sell").job());
  for (const handler of [sell(false), sell(true, ["postage"]), sell(true, ["postage"])]) {
    await t.drain();
    await t.release([handler]);
    await Go.post(run);
  }
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual(steps, ["old charge", "old invoice", "old receipt"]);
});

test("declines have their code and delay, and are logged a few times and not as failures", async (t) => {
  const ends = new Map<string, unknown>();
  const enough = gate();
  let jobs = 0;
  const watch: WorkerMiddleware = {
    attempt: (attempt, next) => next().catch((cause: unknown) => {
      const error = new Error("wrapped", { cause });
      const { ending, codes, delayMs = 0 } = attempt.endAfter(error);
      const { kind, attempt: number } = attempt.context.job;
      ends.set(`${kind} ${number}`, [ending, codes, Math.min(delayMs, 1000)]);
      if (kind === "reader") jobs++;
      if (jobs >= 30 && ends.has("flow:main 3")) enough.open();
      throw error;
    }),
  };
  const { client, queue, lines, worker } = await startWorker(t, [older.Reader.stub(), older.Main.stub()], { middleware: [watch] });
  const work = [newer.Main, ...Array.from({ length: 30 }, () => newer.Reader)];
  await Promise.all(work.map((kind) => client.submit(kind.job(claim, { queue }))));
  await enough.opened;
  await worker.stop();
  assert.deepEqual(ends.get("reader 1"), [Ending.SNOOZED, ["heddle.declined"], 1000]);
  assert.deepEqual(ends.get("flow:main 3"), [Ending.FAILED, ["heddle.declined"], 180]);
  assert.deepEqual(new Set(lines.filter(({ kind }) => kind).map(({ message }) => message)), new Set(["job declined"]));
  assert.ok(lines.filter(({ kind }) => kind === "reader").length < 30);
});

const cents = z.number().transform((euros) => euros * 100);
const list = z.string().transform((text) => text.split(","));
const twice = /would transform .* a second time/;

test("a schema that changes its own output is refused wherever a value is written or read", () => {
  const harmful: [Schema<unknown>, unknown][] = [
    [cents, 5],
    [z.object({ items: z.array(z.object({ cents })) }), { items: [{ cents: 0 }, { cents: 5 }] }],
    [z.object({ cents, tags: list }), { cents: 5, tags: "a,b" }],
    [z.number().max(1000).pipe(cents), 500],
    [z.string().transform((id) => `user:${id}`), "7"],
    [z.array(z.string()).transform((items) => [...items, "fee"]), []],
  ];
  for (const [schema, value] of harmful) {
    const { Main, Source, Claimed } = kindsOf(schema);
    const uses = [
      () => Source.job(value), () => Main.again(value), () => Claimed.writeValue(value), () => Claimed.writeRepeatable(value),
      () => read(schema, value), () => Source.readResult(encodeValue(value)),
      () => signal("s", { reply: schema }).readReply(encodeValue(value)),
      () => job<unknown>("plain", { args: schema }).job(value), () => job<unknown>("plain", { args: schema }).readArgs(encodeValue(value)),
      () => job("plain", { result: schema }).readResult(encodeValue(value)), () => signal<unknown>("plain", { value: schema }).writeValue(value),
    ];
    for (const use of uses) assert.throws(use, twice);
  }
});

test("transforms that cannot be applied twice, or do no harm then, are allowed", () => {
  const harmless: [Schema<unknown>, unknown][] = [
    [z.object({ name: z.string().trim(), id: z.number().default(Math.random) }), { name: " Ada " }],
    [z.object({ count: z.number().transform(Math.round), tags: list }), { count: 1.5, tags: "a,b" }],
    [z.coerce.date(), "2030-01-01"],
    [z.coerce.bigint(), 5],
    [z.enum(["y", "n"]).transform((answer) => (answer === "y" ? "yes" : "no")), "y"],
    [z.array(z.string()).transform((items) => items.toSorted()), ["b", "a"]],
    [z.array(z.string()).transform((items) => new Set(items)), ["a"]],
    [z.object({ euros: z.number() }).transform(({ euros }) => ({ cents: euros * 100 })), { euros: 5 }],
  ];
  for (const [schema, value] of harmless) {
    const { Source } = kindsOf(schema);
    const { args } = Source.job(value);
    assert.deepEqual(Source.readArgs(args, { decline: ignore }), job<unknown>("plain", { args: schema }).readArgs(args));
  }
});
