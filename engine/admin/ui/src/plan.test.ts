import { equal } from "node:assert/strict";
import { test } from "node:test";
import { confirmationOf } from "./plan.ts";

test("the button of a retry has a number, even if an older engine writes no summary", () => {
  equal(confirmationOf({ jobs: "2", summary: { jobs: "5", runs: "at least 5 jobs" } }), "Run at least 5 jobs");
  equal(confirmationOf({ jobs: "2", cards: [{ jobs: "4" }, { jobs: "1", onlyAfterFailure: true }] }), "Run 4 jobs");
  equal(confirmationOf({ jobs: "1" }), undefined);
});

test("a button does not promise work that other failures may block", () => {
  equal(confirmationOf({ summary: { jobs: "3", runs: "up to 3 jobs", upTo: true } }), "Run up to 3 jobs");
  equal(confirmationOf({ repeats: "4", summary: { jobs: "4", upTo: true } }), "Repeat up to 4 succeeded jobs");
});
