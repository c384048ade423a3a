import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsOfSubmission } from "../errtext.ts";
import { argsFault, compact, indented } from "../args.ts";
import { draftOf, submissionOf } from "./draft.ts";

test("arguments pass through the form unchanged", () => {
  for (const json of [`{"n":12345678901234567890,"cents":1.10,"a":[],"o":{},"l":[1,{"x":null}]}`, `"a, {b}: \\"c\\"  [d]\\\\"`, "7", ""]) {
    assert.equal(argsFault(indented(json)), undefined);
    assert.equal(compact(indented(json)), json);
  }
  assert.equal(indented(`{"a":[1,2]}`), `{\n  "a": [\n    1,\n    2\n  ]\n}`);
  assert.match(argsFault("{a: 1}") ?? "", /^This is not JSON/);
});

test("a job is run again with its options, at once, and without its unique key", () => {
  const like = { kind: "flow:cart", queue: "q", priority: 1, args: "AAE=", unique: "cart-7", uses: ["smtp"], options: { delay: "60s", timeout: "5s", tags: ["a\nb"] } };
  assert.deepEqual(submissionOf(draftOf(like), like, "id"), {
    faults: {},
    submission: { id: "id", unique: "", flow: { kind: "cart", queue: "q", priority: 1, key: "", tenant: "", uses: ["smtp"], args: "AAE=", options: { timeout: "5s", tags: ["a\nb"] } } },
  });
});

test("mistakes are shown at their fields", () => {
  assert.deepEqual(Object.keys(submissionOf({ ...draftOf({}), args: "{", priority: "high" }, {}, "id").faults), ["kind", "args", "priority"]);
  assert.deepEqual(submissionOf({ ...draftOf({ kind: "mail" }), priority: "7" }, {}, "id").faults, { priority: "This is not a number from 1 to 4" });
  assert.deepEqual(faultsOfSubmission("submissions[0].job.options.tags[1]: is empty"), { tags: "This is empty" });
  assert.deepEqual(faultsOfSubmission("the engine is away"), { "": "the engine is away" });
});
