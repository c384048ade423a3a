// What a flow does when a release or a cancel keeps its function from getting back to where it was.
import assert from "node:assert/strict";
import { test } from "node:test";
import { createWorker, type Flow, signal } from "../../src/index.js";
import { stage } from "./stage.js";

const Arrived = signal("arrived");
const Withdraw = signal("withdraw");

test("an undo function waits until the function has seen the shipment", async (t) => {
  const { echoed, start, deploy, untilStored, untilStuck } = await stage(t);
  const sell = (hasAudit: boolean) => async (f: Flow) => {
    let hasShipped = false;
    f.undo(() => (hasShipped ? undefined : f.step("refund", () => echoed.push("refund"))));
    await f.step("pay", () => echoed.push("pay"));
    if (hasAudit) await f.step("audit", () => echoed.push("audit"));
    hasShipped = (await f.step("ship", () => echoed.push("ship"))) > 0;
    await Arrived.receive(f);
  };
  const run = await start(sell(false));
  await untilStored(run, "arrived");
  deploy(sell(true));
  await run.cancel();
  assert.match(await untilStuck(run), /has stored the call "ship", but its code now stops at the new call "audit"/);
  deploy(sell(false));
  assert.equal(await run.wait(), "cancelled");
  assert.deepEqual(echoed, ["pay", "ship"]);
});

test("a flow that is compensating is stuck if its code skips a stored call", async (t) => {
  const { echoed, start, deploy, untilStored, untilStuck } = await stage(t);
  const sell = (ships: boolean) => async (f: Flow) => {
    let hasShipped = false;
    f.undo(async () => {
      await Withdraw.receive(f);
      await f.step("refund", () => echoed.push("fee"));
    });
    f.undo(() => (hasShipped ? undefined : f.step("refund", () => echoed.push("price"))));
    if (ships) hasShipped = (await f.step("ship", () => echoed.push("ship"))) > 0;
    await Arrived.receive(f);
  };
  const run = await start(sell(true));
  await untilStored(run, "arrived");
  await run.cancel();
  await untilStored(run, "withdraw");
  deploy(sell(false));
  await Withdraw.post(run);
  assert.match(await untilStuck(run), /started compensation after the call "ship", but its code now skips that call/);
  deploy(sell(true));
  assert.equal(await run.wait(), "cancelled");
  assert.deepEqual(echoed, ["ship", "fee"]);
});

test("a signal that a release adds wakes the flow, and the preview names the wait", async (t) => {
  const { start, deploy, untilStored, client, Main, queue } = await stage(t);
  const run = await start((f) => f.first("news", { arrived: Arrived }));
  await untilStored(run, "news");
  const next = async (f: Flow) => {
    await f.first("news", { arrived: Arrived, withdraw: Withdraw });
  };
  const report = await createWorker(client, { handlers: [Main.handle(next)] }).preview({ queue });
  assert.deepEqual(report.findings.map(({ type }) => type), ["changed"]);
  report.check();
  deploy(next);
  await Withdraw.post(run);
  assert.equal(await run.wait(), "succeeded");
});

test("the preview fails for one name of since in two places, and for a fee that has changed", async (t) => {
  const { start, untilStored, client, Main, Echo, queue } = await stage(t);
  const run = await start(async (f) => {
    await Echo.run(f, "1500", { name: "charge", undo() {} });
    await Arrived.receive(f);
  });
  await untilStored(run, "arrived");
  const findingsOf = async (code: (f: Flow) => Promise<void>) => {
    const report = await createWorker(client, { handlers: [Main.handle(code)] }).preview({ queue });
    assert.throws(() => report.check());
    return report.findings.map(({ type }) => type);
  };
  const split = async (f: Flow) => {
    if (!f.since("later")) await Echo.run(f, "1500", { name: "charge", undo() {} });
    await Arrived.receive(f);
    if (f.since("later")) await Echo.run(f, "1500");
  };
  assert.deepEqual(await findingsOf(split), ["split since"]);
  const dearer = async (f: Flow) => {
    await Echo.run(f, "1700", { name: "charge", undo() {} });
    await Arrived.receive(f);
  };
  assert.deepEqual(await findingsOf(dearer), ["undoes other work"]);
});
