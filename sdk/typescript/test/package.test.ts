// Uses the package as its users do: from "npm pack", in an empty project outside the checkout.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { after, before, describe, test, type TestContext } from "node:test";
import { buildSync } from "esbuild";
import pg from "pg";
import { createClient } from "../src/index.js";
import { program, sharedEngine } from "./support/engine.js";

const manual = "../../docs/typescript";
const engine = await sharedEngine();
const scratch = mkdtempSync(join(tmpdir(), "heddle-package-"));
const project = join(scratch, "project");
const env = {
  ...process.env,
  CHECKOUT: join(scratch, "checkout"),
  HEDDLE_ENGINE: engine.url,
  DATABASE_URL: engine.databaseUrl,
  PORT: "0",
  FORCE_COLOR: "0",
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
};

// What the quick start downloads gets the version in the lock file, so that nobody else's release can fail these tests.
function lockedVersion(name: string): string {
  return JSON.parse(readFileSync("package-lock.json", "utf8")).packages[`node_modules/${name}`].version;
}

function withLockedTools(script: string): string {
  return script.replace(/ (typescript|@types\/node)(@\S+)?(?=\s)/g, (_, name: string) => ` ${name}@${lockedVersion(name)}`);
}

function blocksOf(page: string, language: string): string[] {
  const blocks = readFileSync(join(manual, page), "utf8").matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "gms"));
  return [...blocks].map((block) => block[1]!);
}

function shell(script: string, cwd = project): Promise<string> {
  return new Promise((done, fail) => {
    execFile("sh", ["-ec", script], { cwd, env }, (error, output) => (error ? fail(new Error(error.message + output)) : done(output)));
  });
}

// Returns a new folder in the project. That also gets the libraries of the manual and the example, which the quick start runs without.
function folderWithLibraries(name: string): string {
  const folder = join(project, name);
  mkdirSync(folder);
  for (const library of ["zod", "pg", "vitest", "@opentelemetry/api", "@types/pg"]) {
    const link = join(project, "node_modules", library);
    mkdirSync(dirname(link), { recursive: true });
    if (!existsSync(link)) symlinkSync(resolve("node_modules", library), link);
  }
  return folder;
}

function startProgram(t: TestContext, file: string, ...args: string[]) {
  const child = spawn(file, args, { env, stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => child.kill("SIGKILL"));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  async function lineWith(text: string): Promise<string> {
    const { done, value } = await lines.next();
    assert.ok(!done, `${file} has ended without printing ${text}`);
    return value.includes(text) ? value : lineWith(text);
  }
  return { child, lineWith };
}

describe("the packed package", () => {
  const [install = "", compileAndRun = ""] = blocksOf("quick-start.md", "sh");
  const source = blocksOf("quick-start.md", "ts")[0]!;
  const printed = blocksOf("quick-start.md", "text")[0]!;
  let output = "";

  before(async () => {
    // The quick start runs "npm ci", so it gets a copy of the sources.
    const isSource = (path: string) => !/^(node_modules|dist|build.*)$/.test(basename(path));
    cpSync(".", join(env.CHECKOUT, "sdk/typescript"), { recursive: true, filter: isSource });
    mkdirSync(project);
    const overrides = Object.fromEntries(["@bufbuild/protobuf", "undici-types"].map((name) => [name, lockedVersion(name)]));
    writeFileSync(join(project, "package.json"), JSON.stringify({ overrides }));
    await shell(install);
    writeFileSync(join(project, "hello.ts"), source);
    output = await shell(withLockedTools(compileAndRun));
  });
  after(() => rmSync(scratch, { recursive: true, force: true }));

  test("runs the quick start in TypeScript", () => {
    assert.equal(output.slice(-printed.length), printed);
  });

  test("runs the quick start in JavaScript", async () => {
    writeFileSync(join(project, "hello.js"), source.replace(/(^const \w+ = \w+<.*\n){3}/m, blocksOf("quick-start.md", "js")[0]!));
    assert.equal(await shell("node hello.js"), printed);
  });

  test("can be required, and its client lets the process end", async () => {
    writeFileSync(join(project, "idle.cjs"), `
      const { createClient, workflow } = require("@heddle-io/sdk");
      createClient({ retryFor: "5m" }).submit(workflow("empty")).then((run) => run.wait()).then(() => setImmediate(() => {
        console.log(process.getActiveResourcesInfo().filter((type) => /TCP|Timeout/.test(type)));
      }));`);
    assert.equal(await shell("node idle.cjs"), "[]\n");
  });

  for (const [format, file] of [["cjs", "bundle.cjs"], ["esm", "bundle.mjs"]] as const) {
    test(`has a client that works in a bundle of the format ${format}, and a worker that says how to leave it out`, async () => {
      const contents = `
        import { createClient, createWorker, job, workflow } from "@heddle-io/sdk";
        const client = createClient({ retryFor: "5m" });
        client.submit(workflow("empty"))
          .then(() => createWorker(client, { handlers: [job("bundled").stub()] }).run())
          .catch((error) => console.log(error.message));`;
      const outfile = join(project, file);
      buildSync({ stdin: { contents, resolveDir: project }, bundle: true, platform: "node", format, outfile, logLevel: "error" });
      assert.match(await shell(`node ${file}`), /keep @heddle-io\/sdk out of the bundle/);
    });
  }

  // With "module": "commonjs", TypeScript 5 ignores the exports.
  test("names the types of each entry point for compilers that ignore exports", () => {
    const { exports, types, typesVersions } = JSON.parse(readFileSync("package.json", "utf8"));
    for (const [entry, file] of Object.entries<string>(exports).filter(([, path]) => path.endsWith(".js"))) {
      assert.equal(entry === "." ? types : typesVersions["*"][entry.slice(2)][0], file.replace(/js$/, "d.ts"));
    }
  });

  test("has entry points that load, and whose types are complete", async () => {
    const imports = ["testing", "otel", "proto/common"].map((entry) => `import "@heddle-io/sdk/${entry}";`);
    writeFileSync(join(folderWithLibraries("entries"), "all.ts"), imports.join("\n"));
    await shell("npx tsc --strict --module nodenext --types node entries/all.ts && node entries/all.js");
  });

  test("has the types that the manual uses", async () => {
    const folder = folderWithLibraries("manual");
    for (const page of readdirSync(manual).filter((file) => file.endsWith(".md"))) {
      const declarations = `test/manual/${basename(page, ".md")}.txt`;
      const code = [existsSync(declarations) ? readFileSync(declarations, "utf8") : "", ...blocksOf(page, "ts")];
      writeFileSync(join(folder, `${page}.ts`), code.join("\n"));
    }
    await shell("npx tsc --strict --module nodenext --target esnext --types node --noEmit --skipLibCheck manual/*.ts");
  });

  test("runs the example, with children in Go", async (t) => {
    const folder = folderWithLibraries("example");
    for (const file of ["server.ts", "package.json"]) cpSync(join("../../examples/node", file), join(folder, file));
    await shell("npm run build", folder);
    const warehouse = startProgram(t, program("warehouse"));
    const server = startProgram(t, process.execPath, join(folder, "server.js"));
    const url = (await server.lineWith("listening on ")).replace("listening on ", "");
    const pool = new pg.Pool({ connectionString: engine.databaseUrl });
    t.after(() => pool.end());

    async function request(path: string, body?: string, status = 200) {
      const response = await fetch(url + path, { method: body === undefined ? "GET" : "POST", body, headers: { connection: "close" } });
      const text = await response.text();
      assert.equal(response.status, status, text);
      return JSON.parse(text) as { id?: number };
    }
    async function outcomeOf(id: number | undefined) {
      const { rows } = await pool.query("SELECT run FROM orders WHERE id = $1", [id]);
      return createClient({ engine: engine.url, retryFor: "5m" }).run(rows[0].run).wait();
    }

    const paid = await request("/orders", '{"items": ["shuttle", "yarn"]}');
    await request(`/orders/${paid.id}/payment`, "");
    assert.equal(await warehouse.lineWith("shipped"), 'shipped ["one shuttle" "one yarn"]');
    assert.equal(await outcomeOf(paid.id), "succeeded");
    assert.deepEqual(await request(`/orders/${paid.id}`), { status: "shipped", parcel: `parcel-${paid.id}` });

    const soldOut = await request("/orders", '{"items": ["yarn", "loom"]}');
    assert.equal(await warehouse.lineWith("released"), 'released "one yarn"');
    assert.equal(await outcomeOf(soldOut.id), "failed");
    assert.deepEqual(await request(`/orders/${soldOut.id}`), { status: "sold out" });
    await request(`/orders/${soldOut.id}/payment`, "", 409);

    await request("/orders", "{", 400);
    await request("/orders", '{"items": []}', 400);
    await request("/orders/999999", undefined, 404);
    server.child.kill("SIGTERM");
    assert.deepEqual(await once(server.child, "exit"), [0, null]);
  });
});
