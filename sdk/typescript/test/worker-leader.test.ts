// The proxy of the conformance suite hides the members of a cluster. Here, proxies before one engine play those members.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test, type TestContext } from "node:test";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { HeartbeatRequestSchema } from "../src/gen/heddle/v1/worker_pb.js";
import { createClient, job, workflow } from "../src/index.js";
import { sharedEngine } from "./support/engine.js";
import { startProxy } from "./support/proxy.js";
import { startWorker } from "./support/worker.js";

const Task = job("task");
const { url: engine } = await sharedEngine();
const client = createClient({ engine, retryFor: "5m" });

// A worker learns of the leader from the answer to a heartbeat, which the engine would hold for long.
function withoutWait(heartbeat: Uint8Array): Uint8Array {
  return toBinary(HeartbeatRequestSchema, { ...fromBinary(HeartbeatRequestSchema, heartbeat), wait: undefined });
}

// Its `calls` emits the name of each method that is called.
async function startMember(t: TestContext, headers: Record<string, string> = {}) {
  const calls = new EventEmitter();
  const proxy = await startProxy(t);
  proxy.answerHeaders = { "heddle-members": "", ...headers };
  proxy.treat = (request) => {
    calls.emit(request.method);
    if (request.method === "Heartbeat") request.body = Buffer.from(withoutWait(request.body));
    return "pass";
  };
  return { ...proxy, calls };
}

test("a worker moves to the leader, and back when it cannot reach that", async (t) => {
  const leader = await startMember(t);
  const follower = await startMember(t, { "heddle-leader": leader.url });
  const { queue, worker } = await startWorker(t, [Task.stub("done")], {}, { engine: follower.url });
  await once(leader.calls, "Poll");
  leader.kill();
  assert.equal(await Task.call(client, undefined, { queue }), "done");
  await worker.stop();
});

test("a worker goes on with a member that it has learned of", async (t) => {
  const other = await startMember(t);
  const first = await startMember(t, { "heddle-members": other.url });
  const { queue, worker } = await startWorker(t, [Task.stub("done")], {}, { engine: first.url });
  await once(first.calls, "Poll");
  first.kill();
  assert.equal(await Task.call(client, undefined, { queue }), "done");
  await worker.stop();
});

test("the calls of a handler go on with that member too", async (t) => {
  const other = await startMember(t);
  const first = await startMember(t, { "heddle-members": other.url });
  const Reader = job<void, unknown[]>("reader", { retry: { attempts: 1 } });
  const reader = Reader.handle(async (_, context) => {
    const { queue } = context.job;
    await context.addNow("more", (group) => group.add(Task.job(undefined, { queue })));
    const members = [];
    for await (const member of Task.results(context, "batch")) members.push(member.value);
    return [members, await Task.result(context, "batch/task"), await Task.call(context.client, undefined, { queue })];
  });
  const { queue, worker } = await startWorker(t, [Task.stub("done"), reader], {}, { engine: first.url, retryFor: "1m" });
  await once(first.calls, "Poll");
  first.kill();

  const graph = workflow("reading");
  const batch = graph.batch("batch");
  batch.add(Task.job(undefined, { queue, name: "task" }));
  graph.add(Reader.job(undefined, { queue, name: "reader" })).after(batch);
  const run = await client.submit(graph);
  await run.wait();
  assert.deepEqual(await Reader.resultOf(run, "reader"), [["done"], "done", "done"]);
  await worker.stop();
});

// With several engines, polls also fail because one is down, or because the worker goes back to the one that answers its heartbeats.
test("a worker ends if its polls are refused, even if others fail in between", async (t) => {
  const proxy = await startProxy(t);
  const refusal = { status: 403, body: '{"code":"permission_denied","message":"not your queue"}' };
  let polls = 0;
  proxy.treat = ({ method }) => {
    if (method !== "Poll") return "pass";
    return ++polls % 2 === 0 ? { status: 502 } : refusal;
  };
  proxy.answerHeaders = { "heddle-members": "" };
  const { running } = await startWorker(t, [Task.stub()], { slots: 1 }, { engine: proxy.url });
  await assert.rejects(running, /DeniedError.*not your queue/);
});
