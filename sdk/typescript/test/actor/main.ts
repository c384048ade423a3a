// The package's actor in the conformance suite. test/conformance/README.md describes what it reads and prints.
import { createInterface } from "node:readline";
import { createClient, createWorker, encryption } from "../../src/index.js";
import { parse } from "../../src/values/json.js";
import { answer, type Command } from "./commands.js";
import { print, resume } from "./effects.js";
import { flowHandlers, flowLacks } from "./flow.js";
import { jobHandler } from "./job.js";
import { queue } from "./work.js";

const { ACTOR_KEYS, ACTOR_SLOTS = "10", ACTOR_STOP_MS = "15000" } = process.env;

const client = createClient({ codecs: ACTOR_KEYS ? [encryption(ACTOR_KEYS)] : [], retryFor: "5m" });
const worker = createWorker(client, {
  handlers: [jobHandler, ...flowHandlers], queues: [queue], slots: Number(ACTOR_SLOTS), stopTimeout: Number(ACTOR_STOP_MS), stopGrace: "1h",
});
const running = worker.run();
print({ lacks: [...flowLacks, "finish-in-transaction", "administration", "tables", "embedded-engine", "handle-many"] });

const input = createInterface({ input: process.stdin });
input.on("close", () => process.exit());
input.on("line", async (line) => {
  const command = parse(line) as Command;
  if (command.do === "resume") resume(command.id, command.script);
  else print(await answer(command, client, worker));
});

await running;
process.exit();
