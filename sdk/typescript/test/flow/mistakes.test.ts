import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { create } from "@bufbuild/protobuf";
import { z } from "zod";
import { playRound } from "../../src/flow/play.js";
import { standInHost } from "../../src/flow/preview.js";
import { CallType, FlowStateSchema } from "../../src/gen/heddle/v1/flow_pb.js";
import { OpenFlowSchema } from "../../src/gen/heddle/v1/flow_view_pb.js";
import { createClient, flow, type Flow, job, signal } from "../../src/index.js";
import { stage } from "./stage.js";

const Go = signal("go");
const Other = job<unknown>("other");

const mistakes: [string, (f: Flow) => unknown, RegExp][] = [
  ["a plain error", () => Promise.reject(new Error("oops")), /has thrown Error: oops; correct the code, or throw f.fail/],
  ["a timer", () => setTimeout(1), /waits for a promise that is not one of its calls/],
  ["a timer in a race", (f) => Promise.race([setTimeout(1), f.step("slow", () => setTimeout(5))]), /not one of its calls/],
  ["a call inside a step", (f) => f.step("outer", () => f.step("inner", () => 1)), /a call inside a step/],
  ["a receive that has lost a race", (f) => Promise.race([Go.receive(f), f.sleep("limit", 0)]).then(() => Go.receive(f)), /use f.first/],
  ["a promise in first", (f) => f.first("which", { child: Other.run(f, 1) as never }), /use start instead of run/],
  ["a Map as arguments", (f) => Other.run(f, new Map()).catch(() => {}), /JSON cannot hold a Map/],
  ["a Set as state", (f) => f.publish(new Set()), /published state cannot be stored: JSON cannot hold a Set/],
  ["a misspelled option", (f) => f.step("a", () => 1, { timeOut: 5 } as object), /"timeOut" is unknown/],
  ["a sleep without a name", (f) => f.sleep("3d", undefined as never), /the duration of the sleep "3d" undefined/],
  ["a repeated name", (f) => [1, 2].map((n) => Other.start(f, n, { name: "x" })), /used the name "x" twice/],
  ["a reply without a message", (f) => f.reply(1), /replied before it has received/],
  ["again of another kind", () => flow("other").again(), /only begin anew as its own kind/],
  ["a missing f", () => Other.run({} as never, 1), /pass the flow's f first/],
];

test("a mistake makes the flow stuck, undoes nothing, and is healed by a release", async (t) => {
  const { start, untilStuck, deploy, Echo, echoed } = await stage(t);
  for (const [name, mistake, error] of mistakes) {
    await t.test(name, async () => {
      const run = await start((f) => {
        f.undo(() => Echo.run(f, "refund"));
        return mistake(f);
      });
      assert.match(await untilStuck(run), error);
      deploy(() => "healed");
      assert.equal(await run.result(), "healed");
      assert.deepEqual(echoed, []);
    });
  }
});

test("dismiss replaces an answer that JSON could not hold, and the step does not run again", async (t) => {
  const { deploy, client, Main, untilStuck } = await stage(t);
  let tries = 0;
  deploy((f) => f.step("divide", () => ++tries * NaN));
  const run = await client.submit(Main.job(undefined, { retry: { initial: "1h" } })); // The engine refuses a dismissal during a round.
  assert.match(await untilStuck(run), /JSON cannot hold NaN.*dismiss the step/);
  await run.dismiss({ path: "divide", result: 7 });
  assert.deepEqual([await run.result(), tries], [7, 1]);
});

test("a schema notices a renamed optional field, and the error quotes no value", async (t) => {
  const { start, untilStored, untilStuck, deploy } = await stage(t);
  const codeWith = (field: string) => async (f: Flow) => {
    const result = z.object({ cards: z.array(z.object({ [field]: z.string().optional() })) });
    await f.step("load", () => ({ cards: [{ pin: "secret" }] }), { result });
    await Go.receive(f);
  };
  const run = await start(codeWith("pin"));
  await untilStored(run, "go");
  deploy(codeWith("code"));
  await Go.post(run, undefined);
  const error = await untilStuck(run);
  assert.match(error, /the value of "cards.pin" has no field, and the field "cards.code" has no value/);
  assert.doesNotMatch(error, /secret/);
});

test("a history with a call that only Go knows is left alone, even after a cancel", async () => {
  const calls = [
    ...[CallType.TELL, CallType.DETACH, CallType.AWAIT, CallType.BATCH, 99].map((type) => ({ type })),
    { type: CallType.RECEIVE, notes: { staysOpen: true } },
    { type: CallType.CHILD, kind: "flow:sdklock.acquire" },
  ];
  for (const call of calls) {
    for (const stopping of [false, true]) {
      const state = create(FlowStateSchema, { keepsNotes: true, together: true, stopping, calls: [{ name: "x", ...call }] });
      const { error, ...rest } = await playRound(flow("main").stub(), standInHost(createClient(), create(OpenFlowSchema), state));
      assert.match(String(error), /the stored call "x" is .*let a Go worker finish/);
      assert.deepEqual(rest, {});
    }
  }
});
