// A handler's own calls during an outage. The proxy fails them, and the default of retryFor is reduced to zero.
import assert from "node:assert/strict";
import { describe, test, type TestContext } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { Outcome } from "../src/gen/heddle/v1/common_pb.js";
import { ResultsResponseSchema } from "../src/gen/heddle/v1/workflow_pb.js";
import { createClient, flow, type Group, type Handler, job, type JobContext, signal, UnavailableError, workflow } from "../src/index.js";
import { sharedEngine } from "./support/engine.js";
import { startProxy, type Treatment } from "./support/proxy.js";
import { gate, startWorker } from "./support/worker.js";

const Letter = job<string, string>("letter");
const Reader = job<void, void>("reader", { retry: { attempts: 1 } });
const direct = createClient({ engine: (await sharedEngine()).url, retryFor: "5m" });

function refusal(status: number, code: string): Treatment {
  return { status, headers: { "content-type": "application/json", "retry-after": "0.001" }, body: JSON.stringify({ code, message: "outage" }) };
}

const down = refusal(503, "unavailable");
// Postgres is down, full or silent; the engine shuts down; the engine is killed after it has done the work.
const outage: Treatment[] = [down, refusal(429, "resource_exhausted"), refusal(504, "deadline_exceeded"), refusal(499, "canceled"), "lose"];

async function drain(members: AsyncIterable<unknown>): Promise<void> {
  for await (const member of members) assert.ok(member);
}

async function startOutage(t: TestContext, method: string, handler: Handler, retryFor?: number) {
  const proxy = await startProxy(t);
  const remaining = [...outage];
  proxy.treat = (request) => (request.method === method && remaining.shift()) || "pass";
  const { client, queue } = await startWorker(t, [handler, Letter.stub("a")], {}, { engine: proxy.url, retryFor });
  client.connection.settings.retryForMs = 0;
  return { proxy, client, queue, remaining };
}

type Call = (context: JobContext) => unknown;

async function runReader(t: TestContext, method: string, call: Call, retryFor?: number) {
  const { queue, remaining } = await startOutage(t, method, Reader.handle(async (_, context) => void (await call(context))), retryFor);
  const graph = workflow("outage");
  const batch = graph.batch("batch");
  batch.add(Letter.job("", { queue, name: "job" }));
  graph.add(Reader.job(undefined, { queue })).after(batch);
  const run = await direct.submit(graph);
  return { outcome: await run.wait(), failedTries: outage.length - remaining.length, added: (await run.status()).jobs.total - 2 };
}

const ownRun = (context: JobContext) => context.client.run(context.runId);
const letters = (context: JobContext, count: number, bytes = 0) => (group: Group) =>
  group.addAll(Array.from({ length: count }, () => Letter.job("x".repeat(bytes), { queue: context.job.queue })));

const handlerCalls: [name: string, method: string, call: Call, added?: number][] = [
  ["result", "Results", (context) => Letter.result(context, "batch/job")],
  ["results", "Results", (context) => drain(Letter.results(context, "batch"))],
  ["allResults", "Results", (context) => drain(Letter.allResults(context, "batch"))],
  ["resultOf", "Results", (context) => Letter.resultOf(ownRun(context), "batch/job")],
  ["resultsOf", "Results", (context) => drain(Letter.resultsOf(ownRun(context), "batch"))],
  ["allResultsOf", "Results", (context) => drain(Letter.allResultsOf(ownRun(context), "batch"))],
  ["a signal's result", "Results", (context) => signal<string>("letter").result(context, "batch/job")],
  ["resultOf in a step", "Results", (context) => context.step("read", () => Letter.resultOf(ownRun(context), "batch/job"))],
  ["lastResult", "LastResult", (context) => assert.rejects(context.lastResult(Letter), /not started by a schedule/)],
  ["step", "StoreSteps", (context) => context.step("step", () => 1)],
  ["addNow", "Append", (context) => context.addNow("key", letters(context, 1)), 1],
  ["a large addNow", "AppendPart", (context) => context.addNow("key", letters(context, 10, 500_000)), 10],
  ["a large continueWith", "AppendPart", (context) => context.continueWith(letters(context, 10, 500_000)), 10],
];

describe("an outage does not fail", { concurrency: true }, () => {
  for (const [name, method, call, added = 0] of handlerCalls) {
    test(name, async (t) => assert.deepEqual(await runReader(t, method, call), { outcome: "succeeded", failedTries: outage.length, added }));
  }

  test("resultOf in a later round of a flow", async (t) => {
    const Reading = flow<string, string>("reading");
    const reading: Handler = Reading.handle(async (f, id) => {
      await f.sleep("pause", 1);
      return f.step("read", () => Letter.resultOf(client.run(id)).catch(String));
    });
    const { client, queue } = await startOutage(t, "Results", reading);
    const letter = await direct.submit(Letter.job("", { queue }));
    await letter.wait();
    assert.equal(await Reading.call(direct, letter.id, { queue }), "a");
  });
});

describe("a handler gives up", () => {
  const cases: [name: string, method: string, call: Call, retryFor?: number][] = [
    ["a read if retryFor is set", "Results", (context) => Letter.result(context, "batch/job"), 0],
    ["addNow if retryFor is set", "Append", (context) => context.addNow("key", letters(context, 1)), 0],
    ["client.submit", "Submit", (context) => context.client.submit(Letter.job(""))],
    ["run.decision", "Results", (context) => ownRun(context).decision("batch/job")],
  ];
  for (const [name, method, call, retryFor] of cases) {
    test(name, async (t) => assert.deepEqual(await runReader(t, method, call, retryFor), { outcome: "failed", failedTries: 1, added: 0 }));
  }

  test("its reads when it is cancelled, even those without a signal", async (t) => {
    const [started, gaveUp] = [gate(), gate()];
    const { proxy, queue } = await startOutage(t, "Results", Reader.handle(async (_, context) => {
      started.open();
      await Promise.allSettled([Letter.result(context, "job"), Letter.resultOf(ownRun(context))]);
      gaveUp.open();
    }));
    proxy.treat = ({ method }) => (method === "Results" ? down : "pass");
    const run = await direct.submit(Reader.job(undefined, { queue }));
    await started.opened;
    await run.cancel();
    await gaveUp.opened;
  });
});

function frame(flags: number, message: Uint8Array): Buffer {
  const head = Buffer.from([flags, 0, 0, 0, 0]);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

// In a script, each word is a page, and each letter is a result whose node is the letter's position in the alphabet. The words
// "!down", "!killed" and "!changed" break the stream, and "!retrying" reports an unfinished job.
function streamOf(script: string): Treatment {
  const unfinishedJobs = script.includes("!retrying") ? 1n : undefined;
  const frames = script.split(" ").filter((word) => !word.startsWith("!")).map((word) => {
    const results = [...word].map((letter) => ({ node: letter.charCodeAt(0) % 32, outcome: Outcome.SUCCEEDED, result: Buffer.from(`"${letter}"`) }));
    return frame(0, toBinary(ResultsResponseSchema, create(ResultsResponseSchema, { batch: true, kind: "letter", results, unfinishedJobs })));
  });
  if (script.endsWith("!changed")) frames.push(frame(2, Buffer.from('{"error":{"code":"aborted"}}')));
  else if (!script.endsWith("!killed")) frames.push(frame(2, Buffer.from(script.endsWith("!down") ? '{"error":{"code":"unavailable"}}' : "{}")));
  return { status: 200, headers: { "content-type": "application/connect+proto" }, body: Buffer.concat(frames) };
}

describe("a broken stream of results", () => {
  const cases: [name: string, streams: string[], expected: string, retryFor?: number][] = [
    ["continues after an outage", ["ab !down", "!down", "ab cd"], "abcd"],
    ["continues after the engine is killed", ["ab !killed", "ab cd"], "abcd"],
    ["continues with different pages", ["ab !down", "a bc d"], "abcd"],
    ["finishes after the last result", ["ab !down", "ab"], "ab"],
    ["can break again", ["a b !down", "a !down", "abc !down", "abcd"], "abcd"],
    ["fails without retries", ["a !down", "ab"], "a failed", 0],
    ["fails if a result has changed", ["ab !down", "Ab cd"], "ab failed"],
    ["fails if an earlier job has finished", ["ac !down", "ab cd"], "ac failed"],
    ["fails if the engine finds a newer result", ["ab !down", "abc !changed"], "abc failed"],
    ["fails if the batch has shrunk", ["ab !down", "a"], "ab failed"],
    ["fails if a later job is being retried", ["ab !down", "!retrying ab d"], "ab failed"],
  ];
  for (const [name, streams, expected, retryFor] of cases) {
    test(name, async (t) => {
      const proxy = await startProxy(t);
      proxy.treat = () => streamOf(streams.shift()!);
      let got = "";
      try {
        for await (const { value } of Letter.allResultsOf(createClient({ engine: proxy.url, retryFor }).run("run"))) got += value;
      } catch (error) {
        assert.ok(error instanceof UnavailableError, String(error));
        got += " failed";
      }
      assert.equal(got, expected);
    });
  }
});
