// The package is loaded twice, as in the bundles of Next.js.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";
import * as firstWatch from "../src/flow/watch.js";
import * as first from "../src/index.js";
import { quickRetries, startWorker } from "./support/worker.js";

const entry = fileURLToPath(new URL("../src/index.js", import.meta.url));
const copy = new URL("../src/second-copy.js", import.meta.url);
buildSync({ entryPoints: [entry], outfile: fileURLToPath(copy), bundle: true, packages: "external", platform: "node", format: "esm" });
const second: typeof first = await import(copy.href);

test("each exported class knows the instances of the other copy, and no others", () => {
  const classesOf = (sdk: object) => Object.values(sdk).filter((each): each is typeof Error => /^class\b/.test(String(each)));
  const [own, others] = [classesOf(first), classesOf(second)];
  assert.ok(own.length >= 20);
  for (const type of own) {
    class Subclass extends type {}
    for (const [i, other] of others.entries()) {
      const instance: unknown = Object.create(class extends other {}.prototype);
      assert.equal(instance instanceof type, own[i] === type || type.isPrototypeOf(own[i]!), `${other.name} as ${type.name}`);
      assert.equal(instance instanceof Subclass, false);
    }
    assert.ok(Object.create(Subclass.prototype) instanceof Subclass);
    for (const value of [null, undefined, "text", new Error("plain")]) assert.equal((value as unknown) instanceof type, false);
  }
  assert.ok(new (second.errorType("declined"))() instanceof first.errorType("declined"));
});

test("rounds of two copies that overlap leave Promise as it was", async () => {
  const secondWatch: typeof firstWatch = await import(`${new URL("../src/flow/watch.js", import.meta.url)}?second`);
  const { race } = Promise;
  for (const { startWatching } of [firstWatch, secondWatch]) startWatching(undefined);
  firstWatch.stopWatching();
  assert.notEqual(Promise.race, race);
  secondWatch.stopWatching();
  assert.equal(Promise.race, race);
});

test("a client and a worker run what another copy has declared", async (t) => {
  const Declined = second.errorType("declined");
  const Charge = second.job("charge", { retry: quickRetries });
  const Double = second.job<number, number>("double");
  const Add = second.signal<number, number>("add");
  const Sum = second.flow<number, number>("sum");
  const Careless = second.flow("careless");
  let charges = 0;
  const { client, queue, lines } = await startWorker(t, [
    Charge.handle(() => {
      charges++;
      throw second.noRetry(new Declined());
    }),
    Double.handle((number) => 2 * number),
    Sum.handle(async (f, sum) => {
      if (sum > 0) return sum;
      const doubled = Double.start(f, await Add.receive(f), { queue: childQueue() });
      await f.first("doubled", { doubled });
      f.reply(await doubled.get());
      return Sum.again(await doubled.get());
    }),
    Careless.handle(() => second.createClient().submit(Charge.job())),
  ]);
  const childQueue = (): string => queue;

  await assert.rejects(Charge.call(client, undefined, { queue }), (error) => error instanceof second.OutcomeError && Declined.is(error));
  assert.equal(charges, 1);

  const sum = await client.submit(Sum.job(0, { queue }));
  assert.deepEqual([await Add.request(sum, 4), await sum.result(), await Sum.resultOf(sum)], [8, 8, 8]);

  const graph = second.workflow("mixed");
  const parent = first.workflow("other").add(Double.job(1));
  assert.doesNotThrow(() => second.workflow("unused").add(first.approval({ title: "Go?" })).after(parent, parent.on("failed")));
  graph.add(first.job<number>("double").job(3, { queue, name: "six" })).after(graph.sleep(1));
  const run = await client.submit(graph);
  assert.deepEqual([await run.wait(), await Double.resultOf(run, "six")], ["succeeded", 6]);

  const careless = await client.submit(Careless.job(undefined, { queue }));
  while (!lines.some(({ error }) => /the flow function uses a client/.test(String(error)))) await careless.status();
  await careless.cancel({ force: true });
});
