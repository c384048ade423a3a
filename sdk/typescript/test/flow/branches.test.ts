import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { retryAfter, signal, snooze } from "../../src/index.js";
import { gate } from "../support/worker.js";
import { playAlone } from "./alone.js";
import { stage } from "./stage.js";

const Left = signal<string>("left");
const Right = signal<string>("right");

test("each of 300 branches gets its own answers in every round", async (t) => {
  const { start, Echo } = await stage(t);
  const rooms = Array.from({ length: 300 }, (_, i) => `room ${i}`);
  const run = await start(async (f) => {
    const book = (room: string, i: number) => Echo.run(f, room, { delay: (i * 37) % 100 }).then((id) => f.step("label", () => id));
    const labels = await Promise.all(rooms.map(book));
    await f.sleep("another round", 1);
    return labels;
  });
  assert.deepEqual(await run.result(), rooms);
});

// The message is older than the answer of the step, but the round does not see it. No later call records which of them has won.
test("a race that only a reply follows keeps its winner", async (t) => {
  const { start } = await stage(t);
  const End = signal("end");
  const run = await start(async (f) => {
    await Left.receive(f);
    const [message, end] = [Right.receive(f), End.receive(f).then(() => {})];
    const step = f.step("post", ({ client }) => Right.post(client.run(f.runId), "the message").then(() => "the step"));
    const winner = await Promise.race([message, step]);
    f.reply(winner);
    await end;
    return winner;
  });
  assert.equal(await Left.request(run, ""), "the step");
  await End.post(run, undefined);
  assert.equal(await run.result(), "the step");
});

test("allSettled and any see failures, and any of only failures ends the flow", async (t) => {
  const { start, Echo, echoed } = await stage(t);
  const run = await start(async (f) => {
    const settled = await Promise.allSettled([Echo.run(f, "no 1"), Echo.run(f, "a")]);
    const first = await Promise.any([Echo.run(f, "no 2"), Echo.run(f, "b")]);
    f.undo(() => Echo.run(f, `${settled.map(({ status }) => status)} ${first}`));
    await Promise.any([Echo.run(f, "no 3"), Echo.run(f, "no 4")]);
  });
  await assert.rejects(run.result(), /echo#5 failed: no 3; echo#6 failed: no 4/);
  assert.deepEqual(echoed, ["a", "b", "rejected,fulfilled b"]);
});

test("a step that ends after another branch has failed is undone", async (t) => {
  const { start, Echo, echoed } = await stage(t);
  const booked = gate();
  const run = await start((f) => {
    const hotel = f.step("hotel", () => booked.opened.then(() => "B1"), { undo: (id) => Echo.run(f, `release ${id}`) });
    const car = f.step("car", () => f.fail("no cars"), { undo: () => Echo.run(f, "release the car") });
    return Promise.all([hotel, car]).finally(booked.open);
  });
  await assert.rejects(run.result(), /car failed: no cars/);
  assert.deepEqual(echoed, ["release B1"]);
});

test("a step that nothing awaits runs before the flow succeeds", async (t) => {
  const { start } = await stage(t);
  let tries = 0;
  const run = await start((f) => void f.step("audit", () => assert.equal(++tries, 2)));
  assert.equal(await run.wait(), "succeeded");
  assert.equal(tries, 2);
});

// The test runner listens for unhandled rejections, and would fail this test.
test("branches may throw long before they are awaited", async (t) => {
  const { start, Echo } = await stage(t);
  const run = await start(async (f) => {
    const failure = Echo.run(f, "no");
    const branches = [(async () => await failure)(), failure.catch(() => JSON.parse("{"))];
    await failure.catch(() => f.step("later", () => {}));
    await f.sleep("much later", 1);
    return Promise.all(branches.map((branch) => branch.catch((error: Error) => error.name)));
  });
  assert.deepEqual(await run.result(), ["OutcomeError", "SyntaxError"]);
});

// Runs a flow with a branch that fails early, in a process of its own. `beside` runs at the same time as the flow's function.
function runInProcess(beside: string, ...flags: string[]) {
  const program = `import { playAlone } from "${new URL("alone.js", import.meta.url)}";
    const { emit } = process;
    const round = playAlone(async (f) => {
      const branch = (async () => { await null; throw new Error("of the flow"); })();
      await f.step("later", () => new Promise((resolve) => setImmediate(resolve)));
      await branch.catch(() => {});
    });
    ${beside}
    console.log((await round).error || "done", emit === process.emit);`;
  return spawnSync(process.execPath, [...flags, "--input-type=module", "-e", program], { encoding: "utf8" });
}

test("the process hears of all rejections but those of flows", () => {
  assert.equal(runInProcess("", "--unhandled-rejections=strict").stdout, "done true\n");

  const rejectOften = `for (let i = 0; i < 20; i++) { Promise.reject(new Error("of the application")); await null; }`;
  const { status, stderr } = runInProcess(rejectOften);
  assert.equal(status, 1);
  assert.match(stderr, /^Error: of the application/m);

  const listen = `process.on("unhandledRejection", (error) => console.log(error.message));`;
  const rejectInStep = `await playAlone((f) => f.step("a", () => void Promise.reject(new Error("of a step"))));`;
  assert.equal(runInProcess(listen + rejectOften + rejectInStep).stdout, `${"of the application\n".repeat(20)}of a step\ndone true\n`);
});

test("steps that fail side by side wait for the one that would waste a try", async () => {
  const cases: [Error, Error][] = [
    [retryAfter("busy", "1h"), new Error("down")],
    [retryAfter("busy", "1h"), retryAfter("busy", "1s")],
    [new Error("down"), snooze("1s")],
  ];
  for (const [patient, hasty] of cases) {
    for (const pause of [async () => {}, setImmediate]) {
      const { error } = await playAlone((f) =>
        Promise.all([f.step("hasty", () => Promise.reject(hasty)), f.step("patient", () => pause().then(() => Promise.reject(patient)))]));
      assert.match(error, /^"patient"/);
    }
  }
});

test("a reply that could reach the sender of another branch makes the flow stuck", async (t) => {
  const { start, untilStuck } = await stage(t);
  const Go = signal("go");
  const run = await start((f) => {
    const left = Left.receive(f).then(() => f.first("checked", { Go }));
    return Promise.all([left.then(() => f.reply("for left")), Right.receive(f)]);
  });
  await Left.post(run, "");
  await Right.post(run, "");
  await Go.post(run, undefined);
  assert.match(await untilStuck(run), /the reply would go to the message received by the call "right"/);
});
