import { deepEqual } from "node:assert/strict";
import { test } from "node:test";
import { adviceFor } from "./advice.ts";

test("a retry is advised only where it repairs a failure", () => {
  const labels = (...args: Parameters<typeof adviceFor>): string[] => adviceFor(...args).map((a) => a.label);
  deepEqual(labels("failed", []), ["Retry"]);
  deepEqual(labels("failed", ["undo failed", "open mark"]), ["Retry compensation", "Resolve"]);
  deepEqual(labels("failed", ["undo failed"]), []);
  deepEqual(labels("cancelled", ["undo skipped", "open mark"]), ["Resolve"]);
  deepEqual(labels("cancelled", ["group", "has failed jobs"]), []);
  deepEqual(labels("running", ["group", "paused"]), ["Resume"]);
});
