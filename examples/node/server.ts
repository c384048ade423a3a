// A web server that stores an order and submits its flow in one transaction. README.md says how to run it.
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { createClient, createWorker, errorType, flow, job, NotFoundError, RefusedError, signal } from "@heddle-io/sdk";
import pg from "pg";
import { z } from "zod";

// The handlers for these jobs are in the Go program in warehouse/.
const Reserve = job<string, string>("reserve");
const Release = job<string>("release");
const Ship = job<{ order: number; reservations: string[] }, string>("ship");
const SoldOut = errorType("sold-out");

const Cart = z.object({ items: z.array(z.string().regex(/^\P{Cc}{1,100}$/u)).min(1).max(20) });
const Order = flow("order", { args: Cart.extend({ id: z.number() }) });
const Paid = signal("paid", { value: z.object({ method: z.string() }) });

const orderHandler = Order.handle(async (f, { id, items }) => {
  try {
    const reservations: string[] = [];
    for (const item of items) reservations.push(await Reserve.run(f, item, { undo: (reservation) => Release.run(f, reservation) }));
    f.publish({ status: "waiting for the payment" });
    if (!(await Paid.receive(f, { within: "3d" }))) throw f.fail("not paid");
    const parcel = await Ship.run(f, { order: id, reservations });
    f.publish({ status: "shipped", parcel });
  } catch (error) {
    f.publish({ status: SoldOut.is(error) ? "sold out" : "failed" });
    throw error; // The flow fails, and releases its reservations.
  }
});

if (!process.env.DATABASE_URL) throw new Error('set DATABASE_URL to the URL of Postgres that "heddle dev" prints');
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on("error", (error) => console.error("an idle connection to Postgres has failed:", error.message));
await pool.query("CREATE TABLE IF NOT EXISTS orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, items text[] NOT NULL, run uuid)");
const client = createClient();

async function placeOrder(items: string[]): Promise<number> {
  const tx = await pool.connect();
  try {
    await tx.query("BEGIN");
    const { rows } = await tx.query<{ id: number }>("INSERT INTO orders (items) VALUES ($1) RETURNING id", [items]);
    const { id } = rows[0]!;
    const run = await client.submit(Order.job({ id, items }), { tx });
    await tx.query("UPDATE orders SET run = $1 WHERE id = $2", [run.id, id]);
    await tx.query("COMMIT");
    return id;
  } catch (error) {
    await tx.query("ROLLBACK");
    throw error;
  } finally {
    tx.release();
  }
}

async function runOfOrder(id: string) {
  const { rows } = await pool.query<{ run: string }>("SELECT run FROM orders WHERE id = $1", [id]);
  if (!rows[0]) throw new NotFoundError(`there is no order ${id}`);
  return client.run(rows[0].run);
}

async function answer(request: IncomingMessage): Promise<unknown> {
  const route = `${request.method} ${request.url}`;
  const id = /\d{1,9}/.exec(route)?.[0] ?? "0";
  switch (route) {
    case "POST /orders":
      if (!(Number(request.headers["content-length"]) <= 10_000)) throw new SyntaxError("send JSON of at most 10,000 bytes");
      return { id: await placeOrder(Cart.parse(await json(request)).items) };
    case `POST /orders/${id}/payment`:
      await Paid.post(await runOfOrder(id), { method: "card" }, { id: "payment" }); // The ID deduplicates a second click.
      return {};
    case `GET /orders/${id}`: {
      const run = await runOfOrder(id);
      return (await run.published()) ?? { status: "reserving" };
    }
    default:
      throw new NotFoundError("there is no such route");
  }
}

function statusOf(error: unknown): number {
  if (error instanceof SyntaxError || error instanceof z.ZodError) return 400;
  if (error instanceof NotFoundError) return 404;
  return error instanceof RefusedError ? 409 : 500;
}

const server = createServer(async (request, response) => {
  const body = await answer(request).catch((error: Error) => {
    response.statusCode = statusOf(error);
    if (response.statusCode !== 500) return { error: error.message };
    console.error(error);
    return { error: "internal error" };
  });
  response.setHeader("content-type", "application/json");
  response.end(`${JSON.stringify(body)}\n`);
});
server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", () => {
  console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

await createWorker(client, { handlers: [orderHandler] }).run(); // until SIGTERM or Ctrl+C
server.close(() => void pool.end());
