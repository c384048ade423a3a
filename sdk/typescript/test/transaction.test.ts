import assert from "node:assert/strict";
import { after, test } from "node:test";
import pg from "pg";
import postgres from "postgres";
import { z } from "zod";
import {
  approval, createClient, flow, InvalidError, job, newRunId, NotFoundError, signal, type Transaction, workflow,
} from "../src/index.js";
import { sharedEngine } from "./support/engine.js";
import { startWorker } from "./support/worker.js";

const { url, databaseUrl } = await sharedEngine();
const pool = new pg.Pool({ connectionString: databaseUrl });
const sql = postgres(databaseUrl, { connect_timeout: 300 });
after(() => Promise.all([pool.end(), sql.end()]));

async function withPg<T>(work: (tx: Transaction) => Promise<T>): Promise<T> {
  const tx = await pool.connect();
  try {
    await tx.query("BEGIN");
    const result = await work(tx);
    await tx.query("COMMIT");
    return result;
  } finally {
    tx.release(true); // Closing the connection rolls back what is not committed.
  }
}

function withPostgres<T>(work: (tx: Transaction) => Promise<T>): Promise<T> {
  return sql.begin((tx) => work(tx)) as Promise<T>;
}

const Echo = job<unknown>("echo");
const Note = signal<unknown>("note");
const Listen = flow("listen");
const handlers = [Echo.handle((value) => value), Listen.handle(async (f) => [await Note.receive(f), await Note.receive(f)])];
const awkward = { text: "it's \\ \0 $1 😀 \udce9", id: 2n ** 63n - 1n };

for (const [library, inTransaction] of Object.entries({ pg: withPg, postgres: withPostgres })) {
  test(`with ${library}, work and messages exist only after a commit`, async (t) => {
    const { client, queue } = await startWorker(t, handlers);
    const id = newRunId();
    const listen = Listen.job(undefined, { queue, unique: queue });
    await assert.rejects(inTransaction(async (tx) => {
      await client.submit(Echo.job(1, { queue }), { tx, id });
      await Note.postOrStart(client, listen, "rolled back", { tx });
      throw new Error("undo");
    }), /undo/);

    const graph = workflow("graph", { tolerance: "50%", runAt: new Date(), tags: ["tx"], tenant: "t07", unique: id, uniqueFor: "forever" });
    const echo = graph.batch("inner").add(Echo.job(awkward, { queue, name: "echo", timeout: "1h", retry: { delays: [1.5], jitter: 0 } }));
    graph.add(approval({ title: "Again?", form: [{ name: "n", type: "number" }] })).after(echo.on("failed"));
    const runs = await inTransaction(async (tx) => {
      const written = await client.submitMany([graph, Echo.job(awkward, { queue }), listen], { tx });
      await Note.postTo(client, queue, awkward, { tx });
      await Note.postOrStart(client, listen, 2, { tx });
      return written;
    });
    assert.deepEqual(await Promise.all(runs.map((run) => run.result())), [undefined, awkward, [awkward, 2]]);
    assert.deepEqual(await Echo.resultOf(runs[0]!, "inner/echo"), awkward);
    await assert.rejects(client.run(id).status(), NotFoundError);
  });
}

test("typed values are marked only if the comment on the engines' table accepts that", async (t) => {
  const tx = await pool.connect();
  t.after(() => tx.release(true)); // This rolls back the stand-in for the engines' schema.
  await tx.query(`BEGIN; CREATE SCHEMA marks; CREATE TABLE marks.submissions (body jsonb);
    CREATE FUNCTION marks.heddle_submit(jsonb) RETURNS int LANGUAGE sql AS 'INSERT INTO marks.submissions VALUES ($1) RETURNING 1';
    CREATE FUNCTION marks.heddle_post(jsonb) RETURNS int LANGUAGE sql AS 'SELECT marks.heddle_submit($1)'`);
  const client = createClient({ engine: url, schema: "marks" });
  const schema = z.object({ typedArgs: z.boolean(), typedValue: z.boolean() }); // A payload keeps fields with these names.
  const value = { typedArgs: true, typedValue: true };
  for (const [comment, marks] of [["takes unique keys", 0], ["takes unique keys and accepts typed values", 4]] as const) {
    await tx.query(`TRUNCATE marks.submissions; COMMENT ON TABLE marks.submissions IS '${comment}'`);
    const Typed = flow("typed", { args: schema });
    await client.submitMany([Typed.job(value), Typed.job(value, { timeout: "1h" })], { tx });
    await signal("typed", { value: schema }).postOrStart(client, Typed.job(value, { unique: "key" }), value, { tx });
    const stored = JSON.stringify((await tx.query("SELECT body FROM marks.submissions")).rows);
    assert.equal(stored.match(/"typed(Args|Value)":true/g)?.length ?? 0, marks);
    assert.equal(stored.split(JSON.stringify(JSON.stringify(value))).length - 1, 4);
  }
});

test("what is not a transaction, or cannot be submitted, is refused", async (t) => {
  const client = createClient({ engine: url, retryFor: "5m" });
  const withoutBegin = await pool.connect();
  t.after(() => withoutBegin.release());
  const query = (text: string, values: string[]) => pool.query(text, values);
  const likeTypeOrm = { query };
  const likeKnex = Object.assign(query.bind(undefined), { queryBuilder() {} });
  for (const tx of [pool, sql, withoutBegin, likeTypeOrm, likeKnex, null, {}, () => {}]) {
    await assert.rejects(client.submit(Echo.job(1), { tx: tx as never }), /InvalidError: tx/);
  }
  await assert.rejects(withPg((tx) => client.submit(Echo.job("x".repeat(2e6)), { tx })), InvalidError);
  await assert.rejects(withPg((tx) => createClient({ engine: url, schema: 'a"b' }).submit(Echo.job(1), { tx })), /a"b.*schema option/);
  const circle = workflow("circle");
  const node = circle.add(Echo.job(1));
  node.after(circle.add(Echo.job(2)).after(node));
  await assert.rejects((await withPg((tx) => client.submit(circle, { tx }))).wait(), /rejected after.*cycle/);
});

test("a change that cannot be part of a transaction refuses one", async () => {
  const client = createClient({ engine: url, retryFor: "5m" });
  const run = client.run(newRunId());
  const options: object = { tx: async () => {} };
  const changes = [
    () => Echo.call(client, 1, options),
    () => Note.send(run, "wait", 1, options),
    () => Note.request(run, 1, options),
    () => run.cancel(options),
    () => run.retry(options),
    () => run.rerun(options),
    () => run.dismiss(options),
    () => run.giveUp("node", options),
    () => run.append(() => {}, options),
    () => run.seal(options),
    () => run.approve("question", options),
    () => run.reject("question", "no", options),
    () => run.approvalLink("question", "ada", options),
    () => client.putKind(Echo, options),
    () => client.putSchedule({ name: "daily", cron: "0 0 * * *", work: Echo.job(1) }, options),
    () => client.applySchedules("owner", [], options),
    () => client.triggerSchedule("daily", options),
    () => client.deleteSchedule("daily", options),
    () => client.putLimit({ match: "resource", running: 1 }, options),
    () => client.deleteLimit("resource", options),
  ];
  for (const change of changes) await assert.rejects(change, /InvalidError.*"tx"/, String(change));
});
