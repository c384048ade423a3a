// A queue of its own on the shared engine, with a worker whose code a test can replace.
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { type ClientOptions, flow, type Flow, type Handler, job, noRetry, type Run } from "../../src/index.js";
import { uniqueName } from "../support/engine.js";
import { startWorker } from "../support/worker.js";

/** Asks until there is an answer. */
async function until<T>(ask: () => Promise<T | undefined | false>): Promise<T> {
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await setTimeout(20)) {
    const answer = await ask();
    if (answer) return answer;
  }
  throw new Error(`waited in vain for ${ask}`);
}

/** Starts a worker for one test. Its job Echo returns its argument, and fails if that begins with "no". */
export async function stage(t: TestContext, options?: ClientOptions) {
  const queue = uniqueName("flows");
  const defaults = { queue, retry: { attempts: 2, backoff: "fixed", initial: 50 } } as const;
  const Main = flow<unknown>("main", defaults);
  const Echo = job<string, string>("echo", defaults);
  const echoed: string[] = [];
  let code: (f: Flow, args: unknown) => unknown = () => {};
  const handlers: Handler[] = [
    Main.handle((f, args) => code(f, args)),
    Echo.handle((text) => {
      if (text.startsWith("no")) throw noRetry(text);
      echoed.push(text);
      return text;
    }),
  ];
  const { client, lines } = await startWorker(t, handlers, { queues: [queue], slots: 200 }, options);
  const deploy = (next: typeof code) => void (code = next);
  const openFlow = async (run: Run) => (await client.raw.flows.export({ filter: { workflowId: run.id } })).flows[0];
  return {
    client,
    queue,
    Main,
    Echo,
    echoed,
    lines,
    deploy,
    start(first: typeof code, args?: unknown) {
      deploy(first);
      return client.submit(Main.job(args));
    },
    untilStored: (run: Run, name: string) => until(async () => (await openFlow(run))?.state?.calls.find((call) => call.name === name)),
    /** Returns the error of the flow once it is stuck. */
    untilStuck: (run: Run) => until(async () => (await client.raw.jobs.list({ filter: { id: `${run.id}/1` } })).jobs[0]?.stuck?.error),
  };
}
