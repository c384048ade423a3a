import assert from "node:assert/strict";
import { test } from "node:test";
import { type Flow, type Run, signal } from "../../src/index.js";
import { stage } from "./stage.js";

const Shipped = signal("shipped");

for (const call of ["step", "run", "map"] as const) {
  test(`the undo option of a new ${call} does not take the place of a refund that is owed`, async (t) => {
    const { Echo, echoed, start, deploy, untilStored, untilStuck } = await stage(t);
    const payWith = (name: string) => async (f: Flow) => {
      const undo = () => Echo.run(f, `refund ${name}`);
      if (call === "step") await f.step(name, () => echoed.push(name), { undo });
      if (call === "run") await Echo.run(f, name, { name, undo });
      if (call === "map") await Echo.map(f, [name], { name, undo });
      await Shipped.receive(f);
    };
    const run = await start(payWith("bank"));
    await untilStored(run, "shipped");

    deploy(payWith("card"));
    await run.cancel();
    assert.match(await untilStuck(run), /has to run 1 undo function, but its code has registered 0/);

    deploy(payWith("bank"));
    assert.equal(await run.wait(), "cancelled");
    assert.deepEqual(echoed, ["bank", "refund bank"]);
  });
}

const afterTheUndo: Record<string, (f: Flow, undo: () => void) => unknown> = {
  "a wait": (f) => Shipped.receive(f),
  "a step": (f) => f.step("ship", () => 1),
  "an error": () => Promise.reject(new Error("out of stock")),
  "a call with an undo function of its own": (f, undo) => {
    const pause = f.sleep("pause", "1h");
    f.undo(undo);
    return pause;
  },
};

for (const [what, next] of Object.entries(afterTheUndo)) {
  test(`a cancel during a step does not lose the undo function between that step and ${what}`, async (t) => {
    const { Echo, echoed, start, deploy, untilStuck } = await stage(t);
    const started = Promise.withResolvers<Run>();
    const pay = (hasNewCall: boolean) => async (f: Flow) => {
      await f.step("charge", async () => {
        deploy(pay(true));
        await (await started.promise).cancel();
      });
      if (hasNewCall) await f.step("check", () => 1);
      f.undo(() => Echo.run(f, "refund"));
      await next(f, () => {});
    };
    const run = await start(pay(false));
    started.resolve(run);
    assert.match(await untilStuck(run), /has to run 1 undo function, but its code has registered 0/);

    deploy(pay(false));
    assert.equal(await run.wait(), "cancelled");
    assert.deepEqual(echoed, ["refund"]);
  });
}
