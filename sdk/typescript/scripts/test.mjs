// Runs test/**/*.test.ts beside one engine. Arguments select files by a part of their path, and flags go to "node --test".
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { outdir, root } from "./transpile.mjs";

const flags = process.argv.slice(2).filter((arg) => arg.startsWith("-"));
const parts = process.argv.slice(2).filter((arg) => !arg.startsWith("-"));
const files = readdirSync(join(root, "test"), { recursive: true })
  .filter((file) => file.endsWith(".test.ts") && (parts.length === 0 || parts.some((part) => file.includes(part))))
  .map((file) => join(outdir, "test", file.replace(/ts$/, "js")));
if (files.length === 0) throw new Error(`no test file matches ${parts.join(" or ")}`);

if (!process.env.HEDDLE_BIN) {
  process.env.HEDDLE_BIN = join(outdir, "bin");
  const build = ["build", "-ldflags=-s", "-o", `${process.env.HEDDLE_BIN}/`, "./cmd/heddle", "./cmd/engine", "./examples/node/warehouse"];
  execFileSync("go", build, { cwd: join(root, "../.."), stdio: "inherit" });
}

const { startEngine } = await import(pathToFileURL(join(outdir, "test/support/engine.js")));
const engine = process.env.HEDDLE_TEST_ENGINE ? undefined : await startEngine();
const env = { HEDDLE_TEST_ENGINE: engine?.url, HEDDLE_TEST_DATABASE: engine?.databaseUrl, ...process.env };
const args = ["--enable-source-maps", "--test", "--test-reporter=spec", "--test-timeout=900000", ...flags, ...files];
const tests = spawn(process.execPath, args, { cwd: root, env, stdio: "inherit" });
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => tests.kill(signal));
const [status] = await once(tests, "exit");
await engine?.stop();
process.exitCode = status ?? 1;
