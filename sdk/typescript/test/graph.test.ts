import assert from "node:assert/strict";
import { test } from "node:test";
import { submissionOf } from "../src/client/submission.js";
import { CodecChain } from "../src/codec/chain.js";
import { approval, ended, existing, job, noRetry, RefusedError, signal, workflow } from "../src/index.js";
import { startWorker } from "./support/worker.js";

const Root = job<number, number>("root");
const root = Root.handle((n) => (n < 0 ? Promise.reject(noRetry("negative")) : Math.sqrt(n)));

test("nodes start by their conditions, and read the results before them", async (t) => {
  const Report = job("report");
  const report = Report.handle(async (_, context) => {
    const lines: unknown[] = [await Root.result(context, "first")];
    for await (const { args, value, outcome } of Root.results(context, "all")) lines.push([args, value ?? outcome]);
    return lines;
  });
  const { client, queue } = await startWorker(t, [root, report]);
  const graph = workflow("roots", { tolerance: 1 });
  const add = (name: string, n = 1) => graph.add(Root.job(n, { queue, name }));
  const all = graph.batch("all", { tolerance: "34%" });
  const [first, bad] = [add("first"), add("bad", -1)];
  all.after(first).addAll([4, -4, 9].map((n) => Root.job(n, { queue })));
  graph.add(Report.job(undefined, { queue, name: "report" })).after(all);
  add("both").after(first, bad);
  add("any").afterAny(first, bad);
  add("two").afterAtLeast(2, first, bad, all);
  add("rescue").after(bad.on("failed", "cancelled"));
  const run = await client.submit(graph);
  assert.equal(await run.result(), undefined);
  assert.deepEqual(await Report.resultOf(run, "report"), [1, [4, 2], [-4, "failed"], [9, 3]]);
  const outcomes = await Promise.all(["both", "any", "two", "rescue"].map((path) => run.wait({ path })));
  assert.deepEqual(outcomes, ["skipped", "succeeded", "succeeded", "succeeded"]);
  for (const path of ["", "all"]) await assert.rejects(Root.resultOf(run, path), /it is a batch/);
  await assert.rejects(Root.resultOf(run, "nowhere"), /NotFoundError/);

  await run.append((group) => group.batch("more").after(existing("bad", "failed")).add(Root.job(16, { queue, name: "late" })));
  await run.wait();
  assert.equal(await Root.resultOf(run, "more/late"), 4);

  first.after(all);
  await assert.rejects(client.submit(graph), /InvalidError.*cycle/);
  const other = workflow("other");
  other.add(Root.job(1)).after(first);
  await assert.rejects(client.submit(other), /another graph/);
});

test("a held failure blocks until it is given up, and cleanup survives a cancel", async (t) => {
  const { client, queue } = await startWorker(t, [root]);
  const graph = workflow("held");
  const bad = graph.add(Root.job(-1, { queue, name: "bad" })).holdOnFailure();
  graph.add(Root.job(1, { queue, name: "next" })).after(bad);
  graph.add(Root.job(1, { queue, name: "tidy" })).after(graph.sleep("1d").on("always")).cleanup();
  const run = await client.submit(graph);
  await run.wait({ path: "bad" });
  await run.giveUp("bad");
  assert.equal(await run.wait({ path: "next" }), "skipped");
  await run.cancel();
  assert.equal(await run.wait({ path: "tidy" }), "succeeded");
});

test("waits end by a signal, a decision, a time or another run", async (t) => {
  const { client, queue } = await startWorker(t, [root]);
  const Paid = signal<number>("paid");
  const other = await client.submit(Root.job(25, { queue, unique: queue, uniqueFor: "1h" }));
  const graph = workflow("waits", { tolerance: 2 });
  graph.add(Paid.wait({ name: "paid" }));
  graph.add(Paid.wait({ name: "unpaid", within: 1 }));
  graph.add(approval({ title: "Ship?", form: [{ name: "boxes", type: "number" }] }, { name: "yes" })).after(graph.sleep(new Date(1000)));
  graph.add(approval({ title: "Wrap?" }, { name: "no" }));
  graph.add(ended(other, { name: "by id" }));
  graph.add(ended({ unique: queue }, { name: "by key" }));
  const run = await client.submit(graph);
  assert.deepEqual([await Paid.send(run, "paid", 1), await Paid.send(run, "paid", 2)], [true, false]);
  await run.reject("no", "too dear");
  await assert.rejects(run.approve("no"), RefusedError);
  await run.approve("yes", { by: "grace", values: { boxes: 2 } });
  assert.deepEqual([await run.wait(), await run.wait({ path: "unpaid" })], ["succeeded", "failed"]);
  assert.deepEqual((await run.decision("yes")).values, { boxes: 2 });
  assert.deepEqual([await Paid.resultOf(run, "paid"), await Root.resultOf(run, "by id"), await Root.resultOf(run, "by key")], [1, 5, 5]);
});

test("a workflow is submitted with its tenant", () => {
  assert.equal(submissionOf(workflow("digest", { tenant: "t07" }), new CodecChain([])).tenant, "t07");
});
