import assert from "node:assert/strict";
import { test } from "node:test";
import type { FailureGroup, Problem } from "./gen/api.ts";
import { outages } from "./outages.ts";

const failures = (n: string, first: string, uses: string, more: FailureGroup = {}): Problem => ({ failures: { jobs: { n }, first, last: "2026-11-20T10:25:00.000999Z", uses: [uses], ...more } });

test("an outage has the failed jobs of all errors of a resource, from the first to the last", () => {
  const busy = failures("1337", "2026-11-20T10:00:05Z", "smtp/outlook");
  const timeout = failures("670", "2026-11-20T10:00:01.123456Z", "smtp/outlook", { retrying: "7" });
  assert.deepEqual(outages([busy, {}, failures("9", "2026-11-19T00:00:00Z", "smtp/gmx"), timeout]), [
    { uses: "smtp/outlook", jobs: 2000, causes: 2, filter: { uses: "smtp/outlook", states: ["STATE_FAILED"], resolved: false, endedFrom: "2026-11-20T10:00:01.123Z", endedTo: "2026-11-20T10:25:00.001Z" } },
  ]);
  const cut = failures("", "2026-11-20T10:00:09Z", "smtp/outlook", { jobs: { n: "9000", more: true } });
  assert.equal(outages([busy, cut])[0]?.filter.endedFrom, undefined);
});
