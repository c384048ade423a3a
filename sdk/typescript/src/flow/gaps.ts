// A stored value must not be read as undefined, or as a default, because a release has renamed its field. A rename shows as two
// gaps: a field of the JSON that the schema lacks, and a field of the schema that the JSON lacks. Either alone does no harm.
import { create } from "@bufbuild/protobuf";
import { type FieldGaps, FieldGapsSchema } from "../gen/heddle/v1/flow_pb.js";
import { isBlank, isContainer, watchFields } from "../values/fields.js";
import type { Schema } from "../values/schema.js";
import { quote } from "./text.js";

const maxPaths = 200;
const maxGapsBytes = 4 << 10;

/** The gaps of a value that fits its schema, or has none. */
export const noGaps = create(FieldGapsSchema);

/** Compares a JSON value with the fields that a schema asks for. */
export function gapsOf(schema: Schema<unknown> | undefined, value: unknown): FieldGaps {
  if (!schema || !isContainer(value)) return noGaps;
  const extra = new Set<string>();
  const missing = new Set<string>();
  for (const [object, { prefix, asked }] of watchFields(value, (proxy) => schema["~standard"].validate(proxy))) {
    if (asked.size === 0) continue; // The schema takes it as it is.
    for (const [key, member] of Object.entries(object)) {
      if (!asked.has(key) && !isBlank(member)) extra.add(prefix + key);
    }
    for (const key of asked) {
      if (!Object.hasOwn(object, key)) missing.add(prefix + key);
    }
  }
  return create(FieldGapsSchema, { extra: [...extra].sort(), missing: [...missing] });
}

/** Returns gaps as a flow stores them. If a sender's fields are too many or too long for that, they only say so. */
export function storableGaps(gaps: FieldGaps): FieldGaps {
  const { extra, missing } = gaps;
  const fits = Math.max(extra.length, missing.length) < maxPaths && Buffer.byteLength([...extra, ...missing].join("..")) <= maxGapsBytes;
  return fits ? gaps : create(FieldGapsSchema, { tooMany: true });
}

/** Describes the rename that the gaps beyond those of the first read look like, or returns undefined. */
export function describeRename(gaps: FieldGaps, first = noGaps): string | undefined {
  const from = gaps.extra.find((path) => !first.extra.includes(path));
  const to = gaps.missing.find((path) => !first.missing.includes(path));
  if (from === undefined || to === undefined || first.tooMany) return undefined;
  return `the stored field ${quote(from)} is not in the schema, and the schema's field ${quote(to)} has no stored value, which suggests a renamed field`;
}
