import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { type DescFile, ScalarType } from "@bufbuild/protobuf";
import pg from "pg";
import { CodecChain } from "../src/codec/chain.js";
import { payloadFieldNames } from "../src/codec/fields.js";
import { CodecError, createClient, encryption, flow, job, largeValues, signal, workflow } from "../src/index.js";
import { sharedEngine } from "./support/engine.js";
import { startProxy } from "./support/proxy.js";
import { startWorker } from "./support/worker.js";

const page = readFileSync("../../docs/codecs.md", "utf8");
const keyFile = /^use example\n.*\n.*\n/m.exec(page)![0];
const [, stored = "", hashedKey] = /^(\["heddle_codec",1,\["aes-gcm"\].*)\n(index:.*)/m.exec(page)!;
const plain = Buffer.from('{"to":"ada"}');

test("encryption gives the bytes in the manual, however its key file was saved", async () => {
  const windows = `\ufeff${keyFile.replaceAll("\n", " # note\r\n")}`;
  const utf16 = Buffer.from(windows, "utf16le");
  for (const content of [keyFile, windows, Buffer.from(windows), utf16, Buffer.from(utf16).swap16()]) {
    const chain = new CodecChain([encryption(content)]);
    assert.equal(String(await chain.encode(plain)), stored);
    assert.deepEqual(await chain.decode(Buffer.from(stored)), plain);
    assert.equal(chain.uniqueKey(`index:${"0".repeat(32)}`), hashedKey);
  }
});

test("a damaged payload or a missing key is an error", async () => {
  const decode = (keys: string, payload: string) => new CodecChain([encryption(keys)]).decode(Buffer.from(payload));
  await assert.rejects(decode(keyFile, stored.replace(/....(?="\]$)/, "AAAA")), /damaged/);
  await assert.rejects(decode(keyFile, stored.replace(",1,", ",2,")), /newer release/);
  await assert.rejects(decode(keyFile.replaceAll("example", "other"), stored), /the key "example" is not in/);
  assert.throws(() => encryption("payload.keys"), /not its path/);
});

test("large values go to the store, and are checked when they come back", async () => {
  const values = new Map<string, Uint8Array>();
  const store = { put: async (name: string, value: Uint8Array) => values.set(name, value), get: async (name: string) => values.get(name)! };
  const chainWith = (cacheBytes: number) => new CodecChain([largeValues({ store, thresholdBytes: 5, cacheBytes })]);
  const [cached, uncached] = [chainWith(100), chainWith(0)];
  assert.equal(String(await cached.encode(Buffer.from("1"))), "1");
  const reference = await cached.encode(plain);
  assert.deepEqual(await uncached.decode(reference), plain);
  for (const name of values.keys()) values.set(name, Buffer.from("other"));
  assert.deepEqual(await cached.decode(reference), plain);
  await assert.rejects(uncached.decode(reference), /the wrong content/);
});

test("callers share the write of a large value, and it is not repeated for a minute", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  let puts = 0;
  const put = async () => {
    if (++puts === 1) throw new Error("the store is full");
  };
  const chain = new CodecChain([largeValues({ store: { put, get: async () => plain }, thresholdBytes: 5, cacheBytes: 0 })]);
  const encodeAtOnce = async () => (await Promise.allSettled([chain.encode(plain), chain.encode(plain)])).map((result) => result.status);
  assert.deepEqual([await encodeAtOnce(), puts], [["rejected", "rejected"], 1]);
  assert.deepEqual([await encodeAtOnce(), puts], [["fulfilled", "fulfilled"], 2]);
  now = 59_000;
  assert.deepEqual([await encodeAtOnce(), puts], [["fulfilled", "fulfilled"], 2]);
  now = 60_000;
  assert.deepEqual([await encodeAtOnce(), puts], [["fulfilled", "fulfilled"], 3]);
});

test("the fields that hold payloads are the same as in Go", async () => {
  const goSource = readFileSync("../../internal/payload/fields.go", "utf8");
  for (const name of readdirSync("src/gen/heddle/v1").map((file) => file.replace("_pb.ts", ""))) {
    const file: DescFile = (await import(`../src/gen/heddle/v1/${name}_pb.js`))[`file_heddle_v1_${name}`];
    for (const field of file.messages.flatMap((message) => message.fields).filter(({ scalar }) => scalar === ScalarType.BYTES)) {
      const isListed = new RegExp(`"${field.parent.name}": +{.*"${field.name}"`).test(goSource);
      assert.equal(payloadFieldNames.has(field.name), isListed, String(field));
    }
  }
});

test("no call of the client carries a payload in clear", async (t) => {
  const secret = "top-secret";
  const Echo = job<string, string>("echo");
  const Ask = signal<string, string>("ask");
  const Desk = flow<string>("desk");
  const desk = Desk.handle(async (f, state) => {
    f.publish(state);
    for (;;) f.reply(await Ask.receive(f));
  });
  const proxy = await startProxy(t);
  const codecs = [encryption(keyFile)];
  const { client, queue } = await startWorker(t, [Echo.handle((text) => text), desk], {}, { engine: proxy.url, codecs });

  const echo = Echo.job(secret, { queue });
  const graph = workflow("secrets");
  graph.add(Ask.wait({ name: "asked" }));
  graph.add(Echo.job(secret, { queue, name: "late", delay: "1d" }));
  graph.batch("all", { open: true }).add(echo);
  const run = await client.submit(graph);
  await run.append((group) => group.add(echo), { path: "all" });
  await run.seal({ path: "all" });
  await run.cancel({ path: "late" });
  await run.dismiss({ path: "late", result: secret });
  await Ask.send(run, "asked", secret);
  await run.wait();
  const read: unknown[] = [await Ask.resultOf(run, "asked"), await Echo.resultOf(run, "late")];
  for await (const member of Echo.resultsOf(run, "all")) read.push(member.args, member.value);

  const start = Desk.job(secret, { queue, uniqueByArgs: true });
  read.push(await Ask.requestOrStart(client, start, secret), await Ask.requestTo(client, start.uniqueKey!, secret));
  const deskRun = await client.find(start.uniqueKey!);
  read.push(await deskRun.published());
  assert.notEqual((await deskRun.status()).unique, start.uniqueKey);

  await client.putSchedule({ name: queue, cron: "@yearly", work: echo });
  read.push(await (await client.triggerSchedule(queue)).result());

  const database = new pg.Client((await sharedEngine()).databaseUrl);
  await database.connect();
  t.after(() => database.end());
  const tx = (sql: string, parameters: string[]) => {
    assert.ok(!parameters.join().includes(secret));
    return database.query(sql, parameters);
  };
  await Ask.post(deskRun, secret, { tx });
  const written = await client.submit(echo, { tx });
  read.push(await written.result());
  await deskRun.cancel({ force: true });

  assert.deepEqual(read, Array(11).fill(secret));
  assert.deepEqual(proxy.requests.filter(({ body }) => body.includes(secret)).map(({ method }) => method), []);
  const withoutKeys = createClient({ engine: proxy.url }).run(written.id);
  assert.equal(await withoutKeys.wait(), "succeeded");
  await assert.rejects(withoutKeys.result(), CodecError);
});
