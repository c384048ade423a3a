// A result that cannot be stored is replaced by a stand-in. Failing the job would only repeat work that is done.
import { messageOf, NoResultError } from "../errors.js";
import { startsWith } from "./bytes.js";
import { listMark, notEncoded } from "./error-text.js";
import { decodeValue, encodeValue } from "./json.js";
import { type Schema, settleResult } from "./schema.js";

/** Returns the stand-in for a result that cannot be stored. */
export function lostResult(why: string): Uint8Array {
  return encodeValue({ heddle_no_result: why });
}

/** Returns the reason in a stand-in, or undefined for any other result. */
export function whyLost(result: Uint8Array): string | undefined {
  if (!startsWith(result, '{"heddle_no_result":"')) return undefined;
  return (decodeValue(result) as { heddle_no_result: string }).heddle_no_result;
}

/** Returns the payload for a result. If JSON cannot hold it, it returns a stand-in. */
export function encodeResult(value: unknown): Uint8Array {
  try {
    return encodeValue(value);
  } catch (error) {
    return lostResult(notEncoded + messageOf(error) + (Array.isArray(value) ? listMark : ""));
  }
}

/** Returns the value of a result, and throws a NoResultError for a stand-in. */
export function decodeResult(result: Uint8Array): unknown {
  const why = whyLost(result);
  if (why !== undefined) throw new NoResultError(`the job succeeded, but its result was lost: ${why}`);
  return decodeValue(result);
}

/** Returns a result with the defaults of its schema, and without the fields that the schema strips. A stand-in stays as it is. */
export function withSchema(schema: Schema<unknown> | undefined, result: Uint8Array, what: string): Uint8Array {
  return schema && whyLost(result) === undefined ? settleResult(schema, result, what) : result;
}
