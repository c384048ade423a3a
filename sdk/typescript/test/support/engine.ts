// Real engines for tests.
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { join } from "node:path";

/** Where an engine and its database are. */
export interface EngineAddress {
  url: string;
  databaseUrl: string;
}

/** An engine that its test has to stop. */
export interface RunningEngine extends EngineAddress {
  stop(): Promise<void>;
}

/** Returns the path of one of Heddle's programs: in the folder HEDDLE_BIN, or else on the PATH. */
export function program(name: "heddle" | "engine" | "warehouse"): string {
  return join(process.env.HEDDLE_BIN ?? "", name);
}

/** Returns a name for a queue, kind or key that no other test uses. */
export function uniqueName(prefix: string): string {
  return `${prefix}-${randomBytes(5).toString("hex")}`;
}

/** Starts an engine with its own Postgres, and waits until it is ready. Its sessions outlast a machine that stalls. */
export function startEngine(flags: readonly string[] = []): Promise<RunningEngine> {
  return runEngine(["dev", "--ephemeral", ...flags]);
}

/** Starts "engine serve", which has more flags, such as those for TLS. It gets a schema in the database of the shared engine. */
export async function serveEngine(flags: readonly string[]): Promise<RunningEngine> {
  const { databaseUrl } = await sharedEngine();
  return runEngine(["serve", "--postgres", databaseUrl, "--schema", uniqueName("own").replace("-", "_"), ...flags], databaseUrl);
}

function runEngine(args: string[], givenDatabaseUrl?: string): Promise<RunningEngine> {
  const child = spawn(program("engine"), [...args, "--listen", "127.0.0.1:0", "--session-ttl", "5m"]);
  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  const stop = () => {
    process.off("exit", stop);
    child.kill("SIGTERM");
    return exited;
  };
  process.on("exit", stop);
  return new Promise((resolve, reject) => {
    let greeting = "";
    let log = "";
    child.stderr.on("data", (chunk) => (log += chunk));
    child.stdout.on("data", (chunk) => {
      greeting += chunk;
      const url = /(https?:\/\/127\.0\.0\.1:\d+)\D/.exec(greeting)?.[1];
      const databaseUrl = givenDatabaseUrl ?? /(postgres:\/\/[^\s'"]+)[\s'"]/.exec(greeting)?.[1];
      if (url && databaseUrl) resolve({ url, databaseUrl, stop });
    });
    child.once("error", reject);
    child.once("close", () => reject(new Error(`the engine ended before it was ready:\n${greeting}${log}`)));
  });
}

/** Returns the engine that all files of one "npm test" share. */
export async function sharedEngine(): Promise<EngineAddress> {
  const url = process.env.HEDDLE_TEST_ENGINE;
  if (!url) throw new Error('run this with "npm test", or set HEDDLE_TEST_ENGINE and HEDDLE_TEST_DATABASE');
  return { url, databaseUrl: process.env.HEDDLE_TEST_DATABASE ?? "" };
}
