// The habits of JavaScript by which a job could succeed although some of its work is never done.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import postgres from "postgres";
import { type Client, createClient, flow, job, type JobContext, type Run, workflow } from "../src/index.js";
import { sharedEngine, uniqueName } from "./support/engine.js";
import { startWorker } from "./support/worker.js";

const { url, databaseUrl } = await sharedEngine();
const client = createClient({ engine: url, retryFor: "5m" });
const sql = postgres(databaseUrl, { connect_timeout: 300 });
after(() => sql.end());

const Task = job("task", { retry: { attempts: 1 } });
const Next = job<string>("next");

test("a job waits for the steps and additions that its handler has not awaited", async (t) => {
  const done: string[] = [];
  const task = Task.handle((_, { step, addNow, job: { queue } }) => {
    ["a", "b"].forEach(async (item) => {
      await step(`charge/${item}`, () => done.push(`charge ${item}`));
      await step(`mail/${item}`, () => done.push(`mail ${item}`));
    });
    void addNow("more", (group) => group.add(Next.job("added", { queue })));
  });
  const { queue } = await startWorker(t, [task, Next.handle((text) => done.push(text))]);
  await Task.call(client, undefined, { queue });
  assert.deepEqual(done.sort(), ["added", "charge a", "charge b", "mail a", "mail b"]);
});

function decline(): never {
  throw new Error("declined");
}

const failingCalls: Record<string, (context: JobContext) => Promise<unknown>> = {
  step: ({ step }) => step("charge", decline),
  addNow: ({ addNow }) => addNow("charge", decline),
};

for (const [name, call] of Object.entries(failingCalls)) {
  test(`a failure of ${name} fails the attempt if nothing awaits it`, async (t) => {
    const { queue } = await startWorker(t, [Task.handle((_, context) => void call(context))]);
    await assert.rejects(Task.call(client, undefined, { queue }), /"charge" failed, and the handler did not await it: declined/);
  });

  test(`a handler may catch a failure of ${name} late`, async (t) => {
    const task = Task.handle(async (_, context) => {
      const failing = call(context);
      await nextTurn();
      try {
        return await failing;
      } catch {
        return "caught";
      }
    });
    const { queue } = await startWorker(t, [task]);
    assert.equal(await Task.call(client, undefined, { queue }), "caught");
  });
}

// Each submits work under a key, in one of the ways that a handler has.
const submitters: Record<string, (own: Client, unique: string, queue: string) => Promise<Run<unknown> | undefined>> = {
  "the client of its context": (own, unique, queue) => own.submit(Next.job("", { unique, queue })),
  "another client": (_, unique, queue) => client.submit(Next.job("", { unique, queue })),
  "submitMany": async (_, unique, queue) => (await client.submitMany([Next.job("", { unique, queue })]))[0],
  "a transaction": async (own, unique, queue) => {
    const run = await sql.begin((tx) => own.submit(Next.job("", { unique, queue }), { tx }));
    // The engine takes submissions in their order. So it has seen the first one while the handler's run still held the key.
    const later = await sql.begin((tx) => own.submit(Next.job("later", { queue }), { tx }));
    await later.wait();
    return run;
  },
  "a graph that is large enough for a stream": (own, unique, queue) => {
    const graph = workflow("large", { unique });
    graph.addAll(["", "a".repeat(600_000), "b".repeat(600_000)].map((text) => Next.job(text, { queue })));
    return own.submit(graph);
  },
};

for (const [way, submit] of Object.entries(submitters)) {
  test(`a job and a step of a flow plan their successors through ${way}`, async (t) => {
    const InJob = job<string, string | undefined>("in-job", { retry: { attempts: 1 } });
    const InStep = flow<string, string | undefined>("in-step", { retry: { attempts: 1 } });
    const plan = async (own: Client, unique: string): Promise<string | undefined> => (await submit(own, unique, queue))?.id;
    let successors = 0;
    const { queue } = await startWorker(t, [
      InJob.handle((unique, context) => plan(context.client, unique)),
      InStep.handle((f, unique) => f.step("plan", (step) => plan(step.client, unique))),
      Next.handle((text) => text === "" && successors++),
    ]);
    for (const kind of [InJob, InStep]) {
      const unique = uniqueName("series");
      const successorId = await kind.call(client, unique, { unique, queue });
      await client.run(successorId!).wait();
    }
    assert.equal(successors, 2);
  });
}
