// What needs no engine: JSON, durations, options, errors and the keys of uniqueByArgs.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { inspect } from "node:util";
import { z } from "zod";
import { codesOf } from "../src/errors.js";
import { createClient, errorType, flow, job, noRetry, TimeoutError, workflow } from "../src/index.js";
import { argsKey } from "../src/jobs/args-key.js";
import { jobChecks } from "../src/jobs/options.js";
import { toMillis } from "../src/values/duration.js";
import { parse, stringify } from "../src/values/json.js";

test("large integers stay exact, and texts stay texts", () => {
  const text =
    '{"id":9007199254740993,"low":[-9223372036854775808],"safe":9007199254740991,"f":0.1234567890123456,"s":"\\" 9007199254740993"}';
  const value = { id: 9007199254740993n, low: [-(2n ** 63n)], safe: 9007199254740991, f: 0.1234567890123456, s: '" 9007199254740993' };
  assert.deepEqual(parse(text), value);
  assert.equal(stringify(value), text);
  for (const each of [undefined, null, 2n ** 64n, "caf\udce9", [2n ** 64n, '"\n'.repeat(500_000)]]) {
    assert.deepEqual(parse(stringify(each)), each);
  }
  assert.throws(() => parse("secret"), { message: "the value is not JSON" });
});

test("what JSON would lose is refused, with its field", () => {
  const lossy = [
    new Map(), new Set(), NaN, -Infinity, Buffer.from("a"), new Uint8Array(1), new ArrayBuffer(1), Promise.resolve(), () => {}, Symbol(),
    new Error("e"), /a/, new Date(NaN), [1].values(), new Headers(), new Response(""),
  ];
  for (const value of lossy) assert.throws(() => stringify([{ lost: value }]), /InvalidError: field "lost": JSON cannot hold/);
  const circle: unknown[] = [];
  circle.push(circle);
  assert.throws(() => stringify(circle), /InvalidError.*circular/);
});

test("durations are milliseconds or texts with units", () => {
  assert.deepEqual([5, "5ms", "1.5s", "1h30m", "3d"].map((each) => toMillis(each)), [5, 5, 1500, 5_400_000, 259_200_000]);
  for (const bad of ["", "5", "-1s", "3 days", "1mo", -1, NaN, Infinity, null]) assert.throws(() => toMillis(bad, "delay"), /: delay /);
});

test("a schema checks what has been through JSON, and gives the kind its types", () => {
  const Visit = job("visit", { args: z.object({ at: z.coerce.date(), id: z.coerce.bigint() }) });
  const args = { at: new Date(0), id: 7n };
  assert.deepEqual(Visit.readArgs(Visit.job(args).args), args);
  // @ts-expect-error The field "at" is missing.
  assert.throws(() => Visit.job({ id: 7n }), /arguments of kind "visit": at: /);
  assert.throws(() => job("day", { args: z.date() }).job(new Date()), /expected date/);
  assert.throws(() => job("slow", { args: z.string().refine(async () => true) }).job(""), /asynchronous/);
});

test("the options of a job are laid over those of its kind", () => {
  const Mail = job("mail", { queue: "mail", tags: ["a"], uniqueByArgs: true, retry: { attempts: 3, backoff: "exponential", factor: 3 } });
  assert.deepEqual(Mail.job(undefined, { queue: undefined, tags: ["b"], unique: "u", retry: { delays: ["1s"] } }).options, {
    queue: "mail", tags: ["a", "b"], unique: "u", retry: { attempts: 3, backoff: "list", delays: ["1s"] },
  });
});

test("every option refuses a value of the wrong type, and names itself", () => {
  for (const option of [...Object.keys(jobChecks), "misspelled"]) {
    for (const value of [null, -1, [null]]) {
      assert.throws(() => job("k").job(undefined, { [option]: value }), { name: "InvalidError", message: new RegExp(option) });
    }
  }
});

test("mistakes throw where they are made", () => {
  const one = job("one").job(undefined, { name: "one" });
  const mistakes: [() => unknown, RegExp][] = [
    [() => job(""), /must not be empty/],
    [() => job("flow:x"), /declare flows with flow/],
    [() => job("k", { uniqueFor: "1h" }), /set uniqueByArgs/],
    [() => job("k", { retry: { initial: "1s" } }), /needs the backoff/],
    [() => flow("f").job(undefined, { uses: ["smtp"] }), /cannot hold resources/],
    [() => errorType("heddle.mine"), /reserved/],
    [() => workflow("w").addAll([one, one]), /two nodes are named "one"/],
    [() => workflow("w").add(job("k", { uniqueByArgs: true }).job()), /cannot have a unique key/],
    [() => workflow("w").batch("b", { tolerance: "101%" }), /tolerance/],
    [() => workflow("w").add(one).after(one as never), /parent/],
    [() => createClient({ engine: "localhost:7400" }), /must be a URL/],
    [() => createClient({ token: "a\nb" }), /line break/],
    [() => createClient({ tls: { ca: "ca.pem" } }), /not its path/],
  ];
  for (const [mistake, message] of mistakes) assert.throws(mistake, { name: "InvalidError", message });
});

test("codes are found through causes, and are bounded", () => {
  const Declined = errorType("declined");
  const wrapped = noRetry(new Error("pay", { cause: new AggregateError([new Declined()]) }));
  assert.deepEqual([Declined.is(wrapped), TimeoutError.is(wrapped), Declined.is(new Error("declined"))], [true, false, false]);
  const many = Array.from({ length: 20 }, (_, i) => new (errorType(`code-${i}`))());
  assert.deepEqual(codesOf(new AggregateError([...many, new TimeoutError()])).slice(15), ["code-15", "heddle.timeout"]);
});

test("a client or a run that is logged does not show the token", () => {
  const client = createClient({ token: "s3cret" });
  const both = [client, client.run("id")];
  assert.doesNotMatch(inspect(both, { depth: 20 }) + JSON.stringify(both), /s3cret/);
});

test("uniqueByArgs makes the engine's keys", () => {
  const text = readFileSync("../../internal/rules/argskey/testdata/keys.json", "utf8");
  for (const { kind, tenant, args, key } of JSON.parse(text) as { kind: string; tenant?: string; args: string[]; key: string }[]) {
    // JavaScript never writes a number that has both an exponent and more digits than it can hold.
    for (const spelling of args.filter((each) => !/\.\d{15}E/.test(each))) assert.equal(argsKey(kind, parse(spelling), tenant), key, spelling);
  }
});
