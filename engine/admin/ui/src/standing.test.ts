import { equal } from "node:assert/strict";
import { test } from "node:test";
import type { Standing } from "./gen/api.ts";
import { flowState, waitingFor } from "./standing.ts";

test("a flow has the same word as a job and as a workflow", () => {
  const standings: Standing[] = waitingFor.flatMap((w) => [{ waitingFor: w.value }, { waitingFor: w.value, undoing: true }, { waitingFor: w.value, stopping: true }]);
  for (const standing of standings) {
    for (const state of ["STATE_BLOCKED", "STATE_SCHEDULED", "STATE_AVAILABLE", "STATE_RETRYABLE"] as const) {
      equal(flowState({ state, standing }).word, flowState({ state: "STATE_RUNNING", standing }).word, JSON.stringify(standing));
    }
  }
});

test("the word says what matters most", () => {
  equal(flowState({ state: "STATE_SUCCEEDED", liveRun: "later" }).word, "continued");
  equal(flowState({ state: "STATE_RETRYABLE", stuck: {}, standing: { undoing: true } }).word, "stuck");
  equal(flowState({ state: "STATE_BLOCKED", standing: { undoing: true, stopping: true } }).word, "undoing");
  equal(flowState({ state: "STATE_BLOCKED" }).word, "waiting");
  equal(flowState({ state: "STATE_FAILED" }).word, "failed");
});
