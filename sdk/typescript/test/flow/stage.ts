// A queue of its own on the shared engine, with a worker whose code a test can replace.
import type { TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { type ClientOptions, createClient, createWorker, flow, type Flow, type Handler, job, noRetry, type Run } from "../../src/index.js";
import { sharedEngine, uniqueName } from "../support/engine.js";

/** Asks until there is an answer. */
export async function until<T>(ask: () => Promise<T | undefined | false>): Promise<T> {
  for (const deadline = Date.now() + 120_000; Date.now() < deadline; await setTimeout(20)) {
    const answer = await ask();
    if (answer) return answer;
  }
  throw new Error(`waited in vain for ${ask}`);
}

/** Returns a promise, and the function that resolves it. */
export function gate(): { opened: Promise<void>; open(): void } {
  let open = () => {};
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

/** Starts a worker for one test. Its job Echo returns its argument, and fails if that begins with "no". */
export async function stage(t: TestContext, options?: ClientOptions) {
  const logged: string[] = [];
  const log = (message: string) => void logged.push(message);
  const client = createClient({ engine: (await sharedEngine()).url, logger: { debug() {}, info: log, warn: log, error: log }, ...options });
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
  const worker = createWorker(client, { handlers, queues: [queue], slots: 200, signals: [] });
  const running = worker.run();
  t.after(async () => {
    await worker.stop();
    await running;
    client.close();
  });
  const deploy = (next: typeof code) => void (code = next);
  const openFlow = async (run: Run) => (await client.raw.flows.export({ filter: { workflowId: run.id } })).flows[0];
  return {
    client,
    queue,
    Main,
    Echo,
    echoed,
    logged,
    deploy,
    openFlow,
    start(first: typeof code, args?: unknown) {
      deploy(first);
      return client.submit(Main.job(args));
    },
    untilStored: (run: Run, name: string) => until(async () => (await openFlow(run))?.state?.calls.find((call) => call.name === name)),
    /** Returns the error of the flow once it is stuck. */
    untilStuck: (run: Run) =>
      until(async () => (await client.raw.jobs.list({ filter: { workflowId: run.id, stuck: true } })).jobs[0]?.error),
  };
}
