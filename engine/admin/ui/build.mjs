// Bundles the page into ../dist (or the folder given): the same sources and the
// same package-lock.json give the same bytes.
import { build } from "esbuild";
import { copyFile, mkdir, readFile, rm } from "node:fs/promises";
import { gzipSync } from "node:zlib";

const out = process.argv[2] ?? new URL("../dist", import.meta.url).pathname;
const budget = 100_000; // bytes, gzipped, of everything the page loads at first
const first = ["app.js", "app.css", "index.html"];
// src/NAME becomes NAME.js, which is loaded when its page is opened.
const later = ["approvals", "audit", "cluster", "csv", "find", "first", "flow", "jobs", "kinds", "limits", "login", "operations", "recurring", "standings", "start", "told", "workers", "workflow"];

const options = {
  absWorkingDir: new URL(".", import.meta.url).pathname,
  outdir: out,
  bundle: true,
  minify: true,
  format: "esm",
  target: ["es2022", "chrome123", "firefox121", "safari17.5"],
  charset: "utf8",
  legalComments: "none",
  // Calls of createElement are a twentieth shorter than those of the automatic runtime.
  jsx: "transform",
  jsxFactory: "createElement",
  jsxFragment: "Fragment",
  inject: ["src/element.ts"],
  tsconfigRaw: {},
  logLevel: "warning",
};

/** Leaves imports that the filter finds to the browser. */
const leave = (filter, file) => ({
  name: `leave ${filter}`,
  setup: (b) => b.onResolve({ filter }, ({ path }) => ({ path: file(path), external: true })),
});

const outsidePage = /^(\.\.\/|@?preact)/;

/**
 * Routes the imports of a page through one module, because esbuild repeats an external import for each source file.
 * The names come from a draft of the page that still has those repeated imports.
 */
function importOnce(draft) {
  const lists = [...draft.matchAll(/import\{([^}]+)\}from"\.\/app\.js"/g)].map((match) => match[1]);
  const names = new Set(lists.flatMap((list) => list.split(",")).map((item) => item.split(" as ")[0]));
  return {
    name: "import once",
    setup(b) {
      b.onResolve({ filter: outsidePage }, () => ({ path: "shared", namespace: "app" }));
      b.onLoad({ filter: /./, namespace: "app" }, () => ({ contents: `export { ${[...names].sort().join()} } from "./app.js";` }));
    },
  };
}

await mkdir(out, { recursive: true });
for (const old of [...first, ...later.map((name) => `${name}.js`)]) await rm(`${out}/${old}`, { force: true });
await build({ ...options, entryPoints: { app: "src/main.tsx" }, plugins: later.map((name) => leave(new RegExp(`^\\./${name}/index\\.tsx$`), () => `./${name}.js`)) });
await copyFile(new URL("src/index.html", import.meta.url), `${out}/index.html`);
for (const name of later) {
  // What is outside its folder comes from app.js. esbuild's own splitting would add 2 kB to that.
  const page = { ...options, entryPoints: { [name]: `src/${name}/index.tsx` } };
  const draft = await build({ ...page, write: false, plugins: [leave(outsidePage, () => "./app.js")] });
  await build({ ...page, plugins: [importOnce(draft.outputFiles[0].text), leave(/^\.\/app\.js$/, (path) => path)] });
}
for (const name of later) {
  // This fails if app.js does not export something of it.
  await build({ entryPoints: [`${out}/${name}.js`], bundle: true, format: "esm", write: false, logLevel: "warning" });
}

let total = 0;
for (const name of [...first, ...later.map((part) => `${part}.js`)]) {
  const bytes = await readFile(`${out}/${name}`);
  const packed = gzipSync(bytes, { level: 9 }).length;
  if (first.includes(name)) total += packed;
  console.log(`${name.padEnd(11)} ${bytes.length} bytes, ${packed} gzipped`);
}
if (total > budget) {
  console.error(`the page is ${total} bytes gzipped, more than ${budget}`);
  process.exit(1);
}
