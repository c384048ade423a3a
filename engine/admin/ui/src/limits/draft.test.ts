import assert from "node:assert/strict";
import { test } from "node:test";
import { faultsOfLimit } from "../errtext.ts";
import { draftOf, limitOf, rateText } from "./draft.ts";

test("a limit survives the form", () => {
  for (const l of [
    { match: "smtp/*", running: 20, rate: 100, per: "90s", smooth: true, weight: 0 },
    { match: "tenant/acme", running: -1, rate: -1, smooth: false, weight: 0.5 },
  ]) assert.deepEqual(limitOf(draftOf(l)), { limit: l, faults: {} });
});

test("what would mean something else is refused", () => {
  const faults = (part: object): object => limitOf({ ...draftOf({ match: "a" }), ...part }).faults;
  for (const text of ["0", "-1", "1.5", "many", "2147483648", "1e3"]) assert.deepEqual(faults({ running: text }), { running: `"${text}" is not unlimited or a positive integer` });
  for (const text of ["0", "1,5", "Infinity", "101"]) assert.deepEqual(faults({ weight: text }), { weight: `"${text}" is not a number from 0.01 to 100` });
  for (const text of ["60", "soon", "99999d"]) assert.deepEqual(faults({ per: text }), { per: `"${text}" is not a duration such as 90s, 15m or 1h30m` });
  assert.deepEqual(faults({ running: " 7 ", rate: "", per: "" }), {});
});

test("rates in words", () => {
  assert.equal(rateText({ rate: 100, per: "60s", smooth: true }), "100 in 1 m, evenly");
  assert.equal(rateText({ rate: 1000, per: "5400s" }), "1,000 in 1 h 30 m");
  assert.equal(rateText({ rate: -1 }), "unlimited");
  assert.equal(rateText({}), "");
});

test("the engine's words stand at their field", () => {
  assert.deepEqual(faultsOfLimit("limit.per: is not set; say how"), { per: "This is not set; say how" });
  assert.deepEqual(faultsOfLimit('limit.smooth: set the "rate" and "per" fields'), { smooth: 'set the "Starts" and "In the time of" fields' });
  assert.deepEqual(faultsOfLimit("the cluster has no leader"), { "": "the cluster has no leader" });
});
