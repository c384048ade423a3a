// What a flow does while workers of two releases take turns with it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Flow, noRetry, signal } from "../../src/index.js";
import { stage } from "./stage.js";

const Packed = signal("packed");
const Shipped = signal("shipped");

test("old code does not charge an order that new code has prepaid", async (t) => {
  const { Echo, echoed, start, deploy, untilStored, untilStuck } = await stage(t);
  const sell = (isNew: boolean) => async (f: Flow) => {
    const v2 = isNew && f.since("v2");
    if (v2) await Echo.run(f, "prepay", { name: "prepay" });
    await Packed.receive(f);
    if (!v2) await Echo.run(f, "charge", { name: "charge" });
  };
  const run = await start(sell(true));
  await untilStored(run, "packed");
  deploy(sell(false));
  await Packed.post(run);
  assert.match(await untilStuck(run), /made the call "prepay" after the f.since check "since v2", but this worker's code has neither/);
  deploy(sell(true));
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual(echoed, ["prepay"]);
});

test("new code finishes an order on the branch that old code has taken", async (t) => {
  const { Echo, echoed, start, deploy, untilStored } = await stage(t);
  const sell = (isNew: boolean) => async (f: Flow) => {
    const v2 = isNew && f.since("v2");
    await Packed.receive(f);
    if (!v2) await Echo.run(f, "charge", { name: "charge" });
    await Shipped.receive(f);
    if (v2) await Echo.run(f, "pay", { name: "pay" });
  };
  const run = await start(sell(true));
  await untilStored(run, "packed");
  deploy(sell(false));
  await Packed.post(run);
  await untilStored(run, "shipped");
  deploy(sell(true));
  await Shipped.post(run);
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual(echoed, ["charge"]);
});

for (const sort of ["child", "named child", "named map"]) {
  for (const payer of ["old", "new"]) {
    test(`the arguments of a ${sort} show that ${payer} code has charged`, async (t) => {
      const { Echo, echoed, start, deploy, untilStored, untilStuck } = await stage(t);
      const sell = (isNew: boolean) => async (f: Flow) => {
        const v2 = isNew && f.since("v2");
        await Packed.receive(f);
        const sum = v2 ? "110" : "100";
        if (sort === "named map") await Echo.map(f, [sum], { name: "charge" });
        else await Echo.run(f, sum, sort === "child" ? {} : { name: "charge" });
        await Shipped.receive(f);
        if (!v2) await Echo.run(f, "10", { name: "postage" });
      };
      const run = await start(sell(true));
      await untilStored(run, "packed");
      deploy(sell(payer === "new"));
      await Packed.post(run);
      await untilStored(run, "shipped");
      deploy(sell(payer === "old"));
      await Shipped.post(run);
      if (payer === "new") {
        assert.match(await untilStuck(run), /different arguments/);
        deploy(sell(true));
      }
      assert.equal(await run.wait(), "succeeded");
      assert.deepEqual(echoed, payer === "new" ? ["110"] : ["100", "10"]);
    });
  }
}

test("arguments that always differ do not change the branch", async (t) => {
  const { Echo, echoed, start, deploy, untilStored } = await stage(t);
  let clock = 0;
  const sell = (isNew: boolean) => async (f: Flow) => {
    const v2 = isNew && f.since("v2");
    await Packed.receive(f);
    await Echo.run(f, `${++clock}`, { name: "stamp" });
    await Shipped.receive(f);
    await Echo.run(f, v2 ? "new" : "old", { name: "last" });
  };
  const run = await start(sell(true));
  await untilStored(run, "packed");
  deploy(sell(false));
  await Packed.post(run);
  await untilStored(run, "shipped");
  deploy(sell(true));
  await Shipped.post(run);
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual(echoed, ["1", "new"]);
});

test("the new branch cancels nothing above a call of the old one", async (t) => {
  const { Echo, start, deploy, untilStored } = await stage(t);
  const sell = (isNew: boolean) => async (f: Flow) => {
    const v2 = isNew && f.since("v2");
    const reminder = Echo.start(f, "remind", { name: "remind", delay: 3_600_000 });
    await Packed.receive(f);
    if (v2) reminder.cancel();
    else await Shipped.receive(f);
    await f.ask("ok", { title: "ok?" });
  };
  const run = await start(sell(true));
  await untilStored(run, "packed");
  deploy(sell(false));
  await Packed.post(run);
  await untilStored(run, "shipped");
  deploy(sell(true));
  await Shipped.post(run);
  await untilStored(run, "ok");
  assert.equal((await untilStored(run, "remind")).used, false);
  await run.cancel();
});

test("a release that forgets its own since does not change the branch", async (t) => {
  const { Echo, echoed, start, deploy, untilStored, untilStuck } = await stage(t);
  const sell = (audits: boolean) => async (f: Flow) => {
    const v2 = f.since("v2");
    if (v2 && audits) await Echo.run(f, "audit", { name: "audit" });
    await Packed.receive(f);
    if (v2) await Echo.run(f, "insure", { name: "insure" });
  };
  const run = await start(sell(false));
  await untilStored(run, "packed");
  deploy(sell(true));
  await Packed.post(run);
  assert.match(await untilStuck(run), /makes the new call "audit"/);
  deploy(sell(false));
  assert.equal(await run.wait(), "succeeded");
  assert.deepEqual(echoed, ["insure"]);
});

for (const change of ["removed", "moved"]) {
  test(`a call below a since can be ${change}, and the flow retried`, async (t) => {
    const { Echo, echoed, start, deploy, untilStored } = await stage(t);
    let isBroken = true;
    const sell = (mail: string) => async (f: Flow) => {
      f.since("v2");
      if (mail === "first") await Echo.run(f, "mail", { name: "mail" });
      await Packed.receive(f);
      if (mail === "moved") await Echo.run(f, "mail", { name: "mail" });
      await f.step("bill", () => {
        if (isBroken) throw noRetry("the bank is down");
      });
    };
    const run = await start(sell("first"));
    await untilStored(run, "packed");
    deploy(sell(change));
    await Packed.post(run);
    assert.equal(await run.wait(), "failed");
    isBroken = false;
    await run.retry();
    assert.equal(await run.wait(), "succeeded");
    assert.deepEqual(echoed, ["mail"]);
  });
}

test("a trial of the old branch cancels nothing", async (t) => {
  const { Echo, start, deploy, untilStored, untilStuck } = await stage(t);
  const sell = (asks: boolean, audits: boolean) => async (f: Flow) => {
    const keeps = !asks || f.since("keep the reminder");
    const reminder = Echo.start(f, "remind", { name: "remind", delay: 3_600_000 });
    await Packed.receive(f);
    if (!keeps) reminder.cancel();
    if (audits) await Echo.run(f, "audit", { name: "audit" });
    await Shipped.receive(f);
  };
  const run = await start(sell(true, false));
  await untilStored(run, "packed");
  deploy(sell(false, false));
  await Packed.post(run);
  await untilStored(run, "shipped");
  deploy(sell(true, true));
  await Shipped.post(run);
  assert.match(await untilStuck(run), /makes the new call "audit"/);
  assert.equal((await untilStored(run, "remind")).used, false);
  await run.cancel();
});

test("a removed since swallows no line of the log", async (t) => {
  const { start, deploy, lines, untilStored } = await stage(t);
  const sell = (asks: boolean) => async (f: Flow) => {
    if (asks) f.since("v2");
    await f.step("charge", () => {});
    await f.ask("ok", { title: "ok?" });
    f.log.info("approved");
  };
  const run = await start(sell(true));
  await untilStored(run, "ok");
  deploy(sell(false));
  await run.approve("ok");
  assert.equal(await run.wait(), "succeeded");
  assert.equal(lines.filter((line) => JSON.stringify(line).includes("approved")).length, 1);
});

test("a refund that fails unread does not count as undone", async (t) => {
  const { Echo, start, untilStored } = await stage(t);
  const run = await start(async (f) => {
    f.undo(() => void Echo.start(f, "no refund"));
    await Packed.receive(f);
  });
  await untilStored(run, "packed");
  await run.cancel();
  await run.wait();
  assert.equal((await run.status()).mark, "undo failed");
});
