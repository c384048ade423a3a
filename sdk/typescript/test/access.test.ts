// Clients and workers at an engine with TLS and tokens. A worker's session is in a thread, which needs these settings too.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test, type TestContext } from "node:test";
import { type ClientOptions, createClient, DeniedError, job, workflow } from "../src/index.js";
import { program, serveEngine } from "./support/engine.js";
import { startWorker } from "./support/worker.js";

const Task = job("task");
const folder = mkdtempSync(join(tmpdir(), "heddle-access-"));
const inFolder = (file: string) => join(folder, file);

function issueCertificate(name: string, ...more: string[]): void {
  const request = `req -x509 -newkey ed25519 -nodes -keyout ${name}.key -out ${name}.pem -subj /CN=${name}`;
  execFileSync("openssl", [...request.split(" "), ...more], { cwd: folder, stdio: "pipe" });
}

function makeToken(...command: string[]): string {
  const printed = execFileSync(program("heddle"), ["token", ...command, "--file", inFolder("tokens")], { stdio: "pipe" });
  return String(printed).replace("token: ", "");
}

issueCertificate("ca");
issueCertificate("engine", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=DNS:engine,IP:127.0.0.1");
const webToken = makeToken("create", "web", "submitter");
const workerToken = makeToken("create", "shop", "worker", "--queues", "worker-*");
const leakedToken = makeToken("create", "mail", "worker");
const flags = ["--tokens", inFolder("tokens"), "--data-dir", inFolder("data")];
const engine = await serveEngine([...flags, "--tls-cert", inFolder("engine.pem"), "--tls-key", inFolder("engine.key")]);
after(async () => {
  await engine.stop();
  rmSync(folder, { recursive: true });
});

const connection: ClientOptions = { engine: engine.url, tls: { ca: readFileSync(inFolder("ca.pem")) }, retryFor: "5m" };
const web = createClient({ ...connection, token: webToken });

function workWith(t: TestContext, options: ClientOptions, queues?: string[]) {
  return startWorker(t, [Task.stub("done")], queues && { queues }, { ...connection, token: workerToken, ...options });
}

test("a submitter's token can submit and wait, but not set limits", async () => {
  assert.equal(await (await web.submit(workflow("empty"))).wait(), "succeeded");
  await assert.rejects(web.putLimit({ match: "a", running: 1 }), DeniedError);
  await assert.rejects(createClient({ ...connection, token: "" }).submit(Task.job()), /DeniedError.*HEDDLE_TOKEN/);
});

test("a worker needs the authority, the role and its queue in the scope", async (t) => {
  await assert.rejects((await workWith(t, { tls: {} })).running, /HEDDLE_TLS_CA/);
  await assert.rejects((await workWith(t, { token: webToken })).running, /DeniedError.*needs the role worker/);
  await assert.rejects((await workWith(t, {}, ["billing"])).running, /DeniedError.*cannot use the queue "billing"/);
  const { queue } = await workWith(t, {});
  assert.equal(await Task.call(web, undefined, { queue }), "done");
});

test("a worker ends when its token is rotated, and one with the new token takes over", async (t) => {
  const { queue, running } = await workWith(t, { token: leakedToken });
  assert.equal(await Task.call(web, undefined, { queue }), "done");
  const token = makeToken("rotate", "mail", "--overlap", "0s");
  await assert.rejects(running, DeniedError);
  await workWith(t, { token }, [queue]);
  assert.equal(await Task.call(web, undefined, { queue }), "done");
});
