// One field that JSON cannot hold must not lose the whole result of a step, whose work is done. So the rest is stored beside the
// reason, with a placeholder for each such field. Readers that do not know this form see an ordinary lost result.
import { messageOf } from "../errors.js";
import { asBuffer } from "./bytes.js";
import { shapeOfLost, wasUnfinishedWork } from "./error-text.js";
import { fieldOf, isContainer, isPlain } from "./fields.js";
import { decodeValue, encodeValue, replaceValue, stringify } from "./json.js";
import { encodeResult, whyLost } from "./result.js";
import { type Schema, settleResult } from "./schema.js";

const placeholderKey = "heddle_no_field";

/**
 * Returns what to store in place of `encoded`, if that is a lost result and a part of the value can be kept.
 * With a schema, that is only the case if the schema strips all fields that JSON cannot hold.
 */
export function encodePartially(value: unknown, encoded: Uint8Array, schema: Schema<unknown> | undefined, what: string): Uint8Array | undefined {
  const why = whyLost(encoded);
  if (why === undefined || typeof shapeOfLost(why) !== "string") return undefined;
  const withPlaceholders = encodeWithPlaceholders(value);
  if (!withPlaceholders) return undefined;
  const payload = settleResult(schema, withPlaceholders, what);
  if (!asBuffer(payload).includes(`{"${placeholderKey}":`)) return payload;
  const partial = decodeValue(payload);
  return schema || fieldOf(partial, placeholderKey) ? undefined : encodeValue({ heddle_no_result: why, partial });
}

/**
 * Returns the payload for a job's result, without the internal fields of a query result.
 * If JSON cannot hold any other field, it returns a stand-in for the whole result.
 */
export function encodeJobResult(value: unknown): Uint8Array {
  const encoded = encodeResult(value);
  const stripped = encodePartially(value, encoded, undefined, "result");
  return stripped && whyLost(stripped) === undefined ? stripped : encoded;
}

function encodeWithPlaceholders(value: unknown): Uint8Array | undefined {
  try {
    return Buffer.from(stringify(value, replaceField));
  } catch {
    return undefined; // The value has a cycle, or an await is missing.
  }
}

function replaceField(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (isDriverState(this, key)) return undefined;
  try {
    return replaceValue.call(this, key, value);
  } catch (error) {
    if (wasUnfinishedWork(messageOf(error))) throw error;
    return { [placeholderKey]: messageOf(error) };
  }
}

/** Beside its rows, the result of a query has the driver's parsers and its table of types. They are not a part of its API. */
function isDriverState(owner: Record<string, unknown>, key: string): boolean {
  return (key.startsWith("_") || typeof owner[key] === "function") && Array.isArray(owner.rows) && !isPlain(owner);
}

/** Returns the part of a lost result that was kept, if there is one. Reading any other field calls `readLost` with the reason. */
export function decodePartially(lost: Uint8Array, readLost: (why: string) => unknown): object | undefined {
  function replacePlaceholders(owner: Record<string, unknown>): object {
    for (const [key, field] of Object.entries(owner)) {
      const why = fieldOf(field, placeholderKey);
      const set = (value: unknown) => void Object.defineProperty(owner, key, { value, writable: true });
      if (typeof why === "string") Object.defineProperty(owner, key, { get: () => readLost(why), set });
      else if (isContainer(field)) replacePlaceholders(field);
    }
    return owner;
  }
  const partial = fieldOf(decodeValue(lost), "partial");
  return isContainer(partial) ? replacePlaceholders(partial) : undefined;
}
