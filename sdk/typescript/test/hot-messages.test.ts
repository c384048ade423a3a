import assert from "node:assert/strict";
import { test } from "node:test";
import { create, type DescField, type DescMessage, fromBinary, ScalarType, toBinary, toJson } from "@bufbuild/protobuf";
import { AttemptReportSchema, Ending, LeaseSchema, PollResponseSchema, ReportRequestSchema } from "../src/gen/heddle/v1/worker_pb.js";
import { readMessage, writeMessage } from "../src/rpc/hot-messages.js";

const samples: Partial<Record<ScalarType, unknown[]>> = {
  [ScalarType.STRING]: ["a", "a", "ab", "é".repeat(200)],
  [ScalarType.BYTES]: [Uint8Array.of(1), new Uint8Array(20_000)],
  [ScalarType.BOOL]: [true],
  [ScalarType.INT32]: [0, 1, 300, -1],
  [ScalarType.INT64]: [1n, 1n, 129n, 2n ** 32n, -1n],
  [ScalarType.UINT64]: [1n, 2n ** 32n - 1n, 2n ** 64n - 1n, 2n ** 64n - 1n],
};

function samplesOf(field: DescField): unknown[] {
  if (field.name === "options") return [{}, { tags: ["a"] }, { tags: ["a"] }, { tags: ["b"] }];
  if (field.message) return [{}];
  const values = field.enum ? [2] : samples[field.scalar]!;
  return field.fieldKind === "list" ? [values] : values;
}

// These come from the schema, so a field that is added later is tried too.
function withEachField(schema: DescMessage): object[] {
  return schema.fields.flatMap((field) => samplesOf(field).map((value) => ({ [field.localName]: value })));
}

test("the answer to a poll is read as the library reads it", () => {
  const single = withEachField(LeaseSchema);
  const answer = create(PollResponseSchema, { epoch: 3n, revision: 1, leases: [...single, Object.assign({}, ...single), {}] });
  answer.leases[0]!.$unknown = [{ no: 999, wireType: 0, data: Uint8Array.of(7) }];
  const bytes = toBinary(PollResponseSchema, answer);
  assert.deepEqual(toBinary(PollResponseSchema, readMessage(PollResponseSchema, bytes)), bytes);
  assert.throws(() => readMessage(PollResponseSchema, bytes.subarray(0, 100)));
});

test("no field of a report is lost", () => {
  const reports = withEachField(AttemptReportSchema).map((fields) => ({ ending: Ending.SUCCEEDED, ...fields }));
  const request = create(ReportRequestSchema, { session: 2n ** 63n, reports });
  const read = fromBinary(ReportRequestSchema, writeMessage(ReportRequestSchema, request));
  assert.deepEqual(toJson(ReportRequestSchema, read), toJson(ReportRequestSchema, request));
});
