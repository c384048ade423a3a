// A handler blocks or ends its worker, which runs in a process of its own. A healthy worker joins afterwards.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { describe, test, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { create } from "@bufbuild/protobuf";
import { runningJob } from "../src/scope.js";
import { type Lease, LeaseSchema } from "../src/gen/heddle/v1/worker_pb.js";
import { createClient, job, type JobOptions } from "../src/index.js";
import { leaseKey } from "../src/values/keys.js";
import { BlockWatch } from "../src/worker/block-watch.js";
import { Blockers } from "../src/worker/blockers.js";
import { LeaseBoard, noRow, stages } from "../src/worker/lease-board.js";
import { sharedEngine, uniqueName } from "./support/engine.js";
import { gate, startWorker } from "./support/worker.js";

const client = createClient({ engine: (await sharedEngine()).url, retryFor: "5m" });
const Mail = job<void, number>("mail");
const onlyOnce = { retry: { attempts: 1 } };

// Submits the jobs in their order, and starts the worker that will get them all at once.
async function startWith(t: TestContext, jobs: [kind: string, options?: JobOptions][]) {
  const queue = uniqueName("blocked");
  const runs = [];
  for (const [kind, options] of jobs) runs.push(await client.submit(job(kind).job(undefined, { queue, ...options })));
  const child = spawn(process.execPath, [fileURLToPath(new URL("support/blocking-worker.js", import.meta.url)), queue]);
  t.after(() => child.kill("SIGKILL"));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const log = createInterface(child.stderr)[Symbol.asyncIterator]();
  async function logged(text: string): Promise<void> {
    const { done, value } = await log.next();
    assert.ok(!done, `the worker has ended without logging ${text}`);
    if (!value.includes(text)) await logged(text);
  }
  return {
    queue, runs, child, logged,
    nextLine: async () => (await lines.next()).value,
    startHealthy: () => startWorker(t, [Mail.handle((_, { job: { attempt } }) => attempt)], { queues: [queue] }),
  };
}

describe("the neighbours of a handler", { concurrency: true }, () => {
  test("go back uncharged if it blocks before they have begun, and it keeps its own job", async (t) => {
    const jobs = Array.from({ length: 4 }, (): [string, JobOptions] => ["block", { timeout: "10m", ...onlyOnce }]);
    const { queue, runs, child, nextLine } = await startWith(t, jobs);
    assert.equal(await nextLine(), "blocks");
    const attempts: number[] = [];
    const othersHaveRun = gate();
    const quick = job("block").handle((_, context) => {
      if (attempts.push(context.job.attempt) === 3) othersHaveRun.open();
    });
    await startWorker(t, [quick], { queues: [queue] });
    await othersHaveRun.opened;
    child.stdin.write("x");
    for (const run of runs) assert.equal(await run.wait(), "succeeded");
    assert.deepEqual(attempts, [1, 1, 1]);
    child.kill("SIGTERM");
    assert.equal(await nextLine(), undefined);
  });

  test("go back uncharged if it blocks beyond its timeout, and the worker goes on when it returns", async (t) => {
    const worker = await startWith(t, [["mail"], ["mail", onlyOnce]]);
    const { runs: [mail, single], child, nextLine } = worker;
    assert.deepEqual([await nextLine(), await nextLine()], ["mail", "mail"]);
    const blocker = await client.submit(job("block-later").job(undefined, { queue: worker.queue, timeout: 1, ...onlyOnce }));
    assert.equal(await nextLine(), "blocks");
    await worker.startHealthy();
    await worker.logged("the worker abandoned its jobs");
    assert.equal(await mail!.result(), 1);
    await assert.rejects(single!.result(), { outcome: "failed", mayHaveRun: true });
    assert.equal(await blocker.wait(), "failed");
    child.stdin.write("xx");
    await job("block").call(client, undefined, { queue: worker.queue });
  });

  // The sessions of the shared engine outlast the test, so a job that nobody has given back is still running.
  test("are not spared if an error ends the process, since that may seem to come from the wrong job", async (t) => {
    const { queue, runs: [opener], child, nextLine } = await startWith(t, [["open"]]);
    assert.equal(await nextLine(), "open");
    const exit = once(child, "exit");
    const guilty = await client.submit(job("crash").job(undefined, { queue }));
    assert.deepEqual(await exit, [1, null]);
    for (const run of [opener!, guilty]) assert.equal((await run.status()).state, "running");
  });
});

test("a worker gives up only once the engine has taken away the job that blocks, and then tries until it is heard", async () => {
  const board = LeaseBoard.forSlots(2);
  const leases = [1, 2].map((node) => create(LeaseSchema, { workflowId: new Uint8Array(16), node, lease: 7n }));
  const [mailRow, renderRow] = leases.map((lease) => board.add(lease));
  for (const row of [mailRow!, renderRow!]) board.move(row, stages.waiting, stages.begun);
  const calls: string[] = [];
  const watch = new BlockWatch({
    board,
    isGone: false,
    announce: async () => {},
    release: async (listed) => calls.push(`release ${listed.length}`) > 1,
    end: async (_, shouldClose) => void calls.push(shouldClose ? "close" : "expire"),
  }, new Int32Array(1));
  async function lookFor(runningRow: number, lost: Lease): Promise<string[]> {
    board.runningRow = runningRow;
    for (let looks = 0; looks < 50; looks++) {
      await watch.look();
      watch.noteLost([leaseKey(lost)]);
    }
    return calls;
  }
  assert.deepEqual(await lookFor(noRow, leases[0]!), []);
  assert.deepEqual(await lookFor(renderRow!, leases[0]!), []);
  assert.deepEqual(await lookFor(renderRow!, leases[1]!), ["release 2", "release 2", "close"]);
});

test("the board shows which job runs after an await", async (t) => {
  const board = LeaseBoard.forSlots(3);
  const blockers = new Blockers();
  t.after(() => blockers.stop());
  const shared = gate();
  const rows = [1, 2, 3].map((row) => {
    const context = { runId: "", log: console, noteMistake() {}, decline() {} };
    if (row < 3) blockers.follow({ context, row, session: { board } });
    return runningJob.run(context, async () => {
      await shared.opened;
      return board.runningRow;
    });
  });
  shared.open();
  assert.deepEqual(await Promise.all(rows), [1, 2, noRow]);
});
