// This program runs one workload on one peer. The Go command in the folder above starts it, and provides Postgres and the engine.

import { once } from "node:events";
import { parseArgs } from "node:util";
import { measureBacklog } from "./backlog.ts";
import { measureShortFlows, shapes } from "./short-flows.ts";

const text = { type: "string", default: "" } as const;
const { values: flags } = parseArgs({
  options: { peer: text, workload: text, postgres: text, engine: text, jobs: text, callers: text, seconds: text },
});

// Graphile Worker reads this when it is loaded. Without it, it formats a log line for each job.
process.env.NO_LOG_SUCCESS = "1";

// Only the peer that is measured gets loaded.
const queues = {
  heddle: async () => (await import("./heddle.ts")).openQueue(flags.engine),
  "graphile-worker": async () => (await import("./graphile-worker.ts")).openQueue(flags.postgres),
  "pg-boss": async () => (await import("./pg-boss.ts")).openQueue(flags.postgres),
};
const callers = {
  heddle: async () => (await import("./heddle.ts")).openCaller(flags.engine),
  dbos: async () => (await import("./dbos.ts")).openCaller(flags.postgres),
};

function choose<T>(choices: Record<string, T>, flag: "peer" | "workload"): T {
  const choice = choices[flags[flag]];
  if (!choice) throw new Error(`--${flag}: "${flags[flag]}" is unknown; use ${Object.keys(choices).join(", ")}`);
  return choice;
}

// Standard output belongs to the Go command.
console.log = console.error;
const print = (value: object) => process.stdout.write(JSON.stringify(value) + "\n");
const onStart = () => print({});

if (flags.workload === "node-noop") {
  const queue = await choose(queues, "peer")();
  print(await measureBacklog(queue, flags.postgres, Number(flags.jobs), onStart));
} else {
  const call = await choose(callers, "peer")();
  print(await measureShortFlows(call, choose(shapes, "workload"), Number(flags.callers), Number(flags.seconds), onStart));
}

// The Go command still has to read the CPU time of this process.
await once(process.stdin.resume(), "end");
process.exit();
