import assert from "node:assert/strict";
import { test } from "node:test";
import { distinctFields } from "./args.ts";

test("only the fields that tell jobs apart are kept", () => {
  assert.deepEqual(distinctFields(['{"campaign":"spring","to":{"email":"ann@example.com"},"n":1}', '{"campaign":"spring","to":{"email":"bo@example.com"},"n":12}']),
    ["email: ann@example.com, n: 1", "email: bo@example.com, n: 12"]);
});

test("a value that is cut off does not tell jobs apart", () => {
  assert.deepEqual(distinctFields(['{"to":"ann","body":"Dear custo', '{"to":"bo","body":"Dear custom']), ["to: ann", "to: bo"]);
});

test("other texts stay as they are", () => {
  for (const texts of [['{"to":"ann"}'], ['{"to":"ann"}', '{"to":"ann"}'], ["1", "2"], ['"ann"', '"bo"'], []]) assert.deepEqual(distinctFields(texts), texts);
});
