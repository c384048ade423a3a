// Checks of what users pass in. Plain JavaScript has no compiler that would catch a misspelled option.
import { inspect } from "node:util";
import { InvalidError } from "../errors.js";

/** Returns the error for a setting with a wrong value. Never pass it a payload. */
export function invalid(field: string, value: unknown, rule: string): InvalidError {
  return new InvalidError(`${field} ${inspect(value, { depth: -1, maxStringLength: 80, breakLength: Infinity })}: ${rule}`);
}

/** Throws unless `options` is an object that has only known keys. */
export function checkKeys(what: string, options: object, known: readonly string[]): void {
  if (typeof options !== "object" || options === null || Array.isArray(options)) throw invalid(what, options, "must be an object");
  for (const key of Object.keys(options)) {
    if (!known.includes(key)) throw new InvalidError(`${what}: "${key}" is unknown; use one of ${known.join(", ")}`);
  }
}

/** Throws unless a value is a string that Postgres can store, and is not too long. It may be empty. */
export function checkText(field: string, value: unknown, maxBytes = 200): asserts value is string {
  if (typeof value !== "string") throw invalid(field, value, "must be a string");
  if (Buffer.byteLength(value) > maxBytes) throw invalid(field, value, `must have at most ${maxBytes} bytes`);
  if (value.includes("\0") || !value.isWellFormed()) throw invalid(field, value, "must not contain a zero byte or an unpaired surrogate");
}

/** Is {@link checkText} for a text that must not be empty. */
export function checkRequiredText(field: string, value: unknown, maxBytes = 200): asserts value is string {
  checkText(field, value, maxBytes);
  if (value === "") throw invalid(field, value, "must not be empty");
}

/** Is {@link checkText} for the name of a node, which becomes a part of paths. */
export function checkName(field: string, value: unknown): asserts value is string {
  checkText(field, value);
  if (value.includes("/")) throw invalid(field, value, 'must not contain "/"');
}

/** Throws unless a value is a number in a range. */
export function checkNumber(field: string, value: unknown, min: number, max: number): asserts value is number {
  if (typeof value !== "number" || !(value >= min && value <= max)) throw invalid(field, value, `must be a number from ${min} to ${max}`);
}

/** Throws unless a value is a whole number in a range. */
export function checkInteger(field: string, value: unknown, min: number, max = 2 ** 31 - 1): asserts value is number {
  checkNumber(field, value, min, max);
  if (!Number.isInteger(value)) throw invalid(field, value, "must be a whole number");
}

/** Throws unless a value is true or false. */
export function checkBoolean(field: string, value: unknown): asserts value is boolean {
  if (typeof value !== "boolean") throw invalid(field, value, "must be true or false");
}

/** Throws unless a value is a short enough array whose items pass a check. */
export function checkList(field: string, value: unknown, maxLength: number, checkItem: Check): void {
  if (!Array.isArray(value) || value.length > maxLength) throw invalid(field, value, `must be an array of at most ${maxLength} items`);
  for (const [i, item] of value.entries()) checkItem(`${field}[${i}]`, item);
}

/** Returns what a word stands for, and throws if it is not among the choices. */
export function choose<T>(field: string, word: unknown, choices: Readonly<Record<string, T>>): T {
  if (typeof word === "string" && Object.hasOwn(choices, word)) return choices[word] as T;
  throw invalid(field, word, `must be one of ${Object.keys(choices).join(", ")}`);
}

/** Throws if the value of a field is wrong. */
export type Check = (field: string, value: unknown) => unknown;

/** Has a check for each field of T. */
export type Checks<T> = Readonly<Record<keyof T, Check>>;

/** Throws if an object has an unknown field, or one that fails its check. Fields that are undefined count as left out. */
export function checkFields(what: string, options: object, checks: Readonly<Record<string, Check>>, prefix = ""): void {
  checkKeys(what, options, Object.keys(checks));
  for (const [field, value] of Object.entries(options)) {
    if (value !== undefined) checks[field]?.(prefix + field, value);
  }
}
