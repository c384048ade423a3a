// JSON as JavaScript and Go can share it: large integers stay exact, and what JSON would silently lose is refused.
import { randomUUID } from "node:crypto";
import { types } from "node:util";
import { InvalidError, messageOf } from "../errors.js";
import { asBuffer } from "./bytes.js";
import { checkDecoded } from "./stored-form.js";

// Node 20 cannot read or write the digits of a number itself. So a bigint passes through JSON as a string with this prefix.
const bigintMark = `bigint-${randomUUID()}:`;
const markedBigint = new RegExp(`"${bigintMark}(-?\\d+)"`, "g");
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g;
const longNumber = /(?:^|[\s,:[])-?\d{16}/;

/** Is JSON.parse, but an integer that a number cannot hold exactly becomes a bigint. The empty text is undefined. */
export function parse(text: string): unknown {
  if (text === "") return undefined;
  try {
    const value: unknown = JSON.parse(text);
    return longNumber.test(text) ? JSON.parse(text.replace(stringOrNumber, markLargeInteger), reviveBigint) : value;
  } catch {
    throw new InvalidError("the value is not JSON"); // The parser's own message would quote the payload.
  }
}

function markLargeInteger(token: string): string {
  return /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${bigintMark}${token}"` : token;
}

function reviveBigint(_key: string, value: unknown): unknown {
  return typeof value === "string" && value.startsWith(bigintMark) ? BigInt(value.slice(bigintMark.length)) : value;
}

/** Is JSON.stringify, but writes a bigint as a number, and throws for what would be lost. Undefined is the empty text. */
export function stringify(value: unknown, replacer = replaceValue): string {
  try {
    const text = JSON.stringify(value, replacer) ?? "";
    return text.includes(bigintMark) ? text.replace(markedBigint, "$1") : text;
  } catch (error) {
    throw error instanceof InvalidError ? error : new InvalidError(`JSON cannot hold the value: ${messageOf(error)}`, { cause: error });
  }
}

/** The replacer of {@link stringify}. `value` is what toJSON has returned, if the original has that method. */
export function replaceValue(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (typeof original === "bigint") return bigintMark + original;
  if (typeof value === "bigint") return bigintMark + value;
  const refusal = refusalOf(original, value);
  if (refusal) throw new InvalidError(`${key && `field ${JSON.stringify(key.slice(0, 80))}: `}JSON cannot hold ${refusal}`);
  return value;
}

function refusalOf(original: unknown, value: unknown): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : `${value}; use null or a string`;
  if (typeof value === "function" || typeof value === "symbol") return `a ${typeof value}; pass plain data`;
  if (typeof value !== "object" || Array.isArray(value)) return undefined;
  if (value === null) return types.isDate(original) ? "an invalid Date; check how it was made" : undefined;
  if (ArrayBuffer.isView(original)) return "bytes; use a string in base64";
  if (Object.getPrototypeOf(value) === Object.prototype) return undefined;
  if (types.isAnyArrayBuffer(value) || value instanceof Blob) return "bytes; use a string in base64";
  if (types.isMap(value) || types.isWeakMap(value)) return "a Map; use Object.fromEntries";
  if (types.isSet(value) || types.isWeakSet(value)) return "a Set; use an array";
  if ("then" in value && typeof value.then === "function") return "a promise; await it first";
  if (types.isNativeError(value)) return "an Error; throw it, or use its message";
  if (types.isRegExp(value)) return "a RegExp; use its source";
  if (Symbol.iterator in value || Symbol.asyncIterator in value) return "an iterator or a stream; read it into an array";
  if (Symbol.toStringTag in value && value[Symbol.toStringTag] === "Response") return "a Response; read its body";
  return undefined;
}

/** Returns a copy of a value, as its reader would get it. */
export function throughJson(value: unknown): unknown {
  return parse(stringify(value));
}

/** Returns the payload for a value. Undefined has no bytes. */
export function encodeValue(value: unknown): Uint8Array {
  return Buffer.from(stringify(value));
}

/** Returns the value of a payload. It throws a CodecError if no codec has decoded one that needs it. */
export function decodeValue(payload: Uint8Array): unknown {
  checkDecoded(payload);
  return parse(asBuffer(payload).toString());
}
