// A field that JSON cannot hold does not lose the rest of a step's result.
import assert from "node:assert/strict";
import { test } from "node:test";
import pg from "pg";
import { z } from "zod";
import { flow, job, type Schema } from "../src/index.js";
import { testEngine } from "../src/testing/index.js";
import { sharedEngine } from "./support/engine.js";

type Step = <T>(name: string, work: () => T | Promise<T>, options?: { result: Schema<unknown> }) => Promise<T>;

const ignore = () => {};
const client = { logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } };
const withBytes = "select 7 as id, 'x'::bytea as photo";

for (const place of ["flow", "job"]) {
  test(`the step of a ${place} keeps what JSON can hold`, async (t) => {
    const pool = new pg.Pool({ connectionString: (await sharedEngine()).databaseUrl });
    t.after(() => pool.end());
    const ids = z.object({ rows: z.array(z.object({ id: z.number() })) });
    const cases: [code: (step: Step) => Promise<unknown>, want: unknown][] = [
      [async (step) => (await step("a", () => pool.query("select 7 as id"))).rows, [{ id: 7 }]],
      [async (step) => Object.assign({}, await step("a", () => pool.query("select 7"))).rowCount, 1],
      [async (step) => (await step("a", () => pool.query({ text: "select 7", rowMode: "array" }))).rows, [[7]]],
      [async (step) => (await step("a", () => pool.query(withBytes))).rows[0].id, 7],
      [async (step) => (await step("a", async () => (await pool.query(withBytes)).rows)).map(({ id }) => id), [7]],
      [(step) => step("a", () => pool.query(withBytes), { result: ids }), { rows: [{ id: 7 }] }],
      [async (step) => (await step("a", () => ({ id: 2n ** 60n, close() {}, mean: NaN, seen: new Set() }))).id, 2n ** 60n],
      [(step) => step("a", () => pool.query("select repeat('x', 2000000)")).then(() => "unused"), "unused"],
      [async (step) => (await step("a", () => pool.query(withBytes))).rows[0].photo, /is used.*field "photo": JSON cannot hold bytes/],
      [async (step) => ({ ...(await step("a", () => ({ id: 7, mean: NaN }))) }), /is used.*field "mean"/],
      [async (step) => (await step("a", () => ({ id: 7, sent: Promise.resolve() }))).id, /await it first/],
    ];
    const handler = place === "flow"
      ? flow<number>("main").handle((f, i) => cases[i]![0](f.step as Step))
      : job<number>("main").handle((i, { step }) => cases[i]![0](step as Step));
    await using engine = await testEngine({ handlers: [handler], client, allowStuck: true });
    for (const [i, [, want]] of cases.entries()) {
      const result = handler.kind.call(engine.client, i);
      if (want instanceof RegExp) await assert.rejects(result, want);
      else assert.deepEqual(await result, want);
    }
  });
}

test("a job can return a whole query result, if JSON can hold its rows", async (t) => {
  const pool = new pg.Pool({ connectionString: (await sharedEngine()).databaseUrl });
  t.after(() => pool.end());
  const Query = job<string, pg.QueryResult>("query");
  await using engine = await testEngine({ handlers: [Query.handle((sql) => pool.query(sql))], client });
  const { rows, rowCount } = await Query.call(engine.client, "select 7 as id");
  assert.deepEqual([rows, rowCount], [[{ id: 7 }], 1]);
  await assert.rejects(Query.call(engine.client, withBytes), /succeeded, but its result was lost.*field "photo"/);
  await assert.rejects(Query.call(engine.client, "select repeat('x', 2000000)"), /succeeded, but its result was lost: result: \d+ bytes are over the limit/);
});
