// An arrow function returns by accident what it calls, such as a Response. The work is done by then, and
// mostly nobody wants the value. So whoever gets a result that was not stored gets a stand-in, which objects only when it is used.
import { sharedState } from "./copies.js";
import { isNotEncoded, listMark, shapeOfLost, wasUnfinishedWork } from "./error-text.js";
import { decodePartially } from "./partial-result.js";
import { whyLost } from "./result.js";
import { callerOf } from "./warnings.js";

const reasons = sharedState("standIns", () => new WeakMap<object, string>());
const symbolsOfUse = new Set<unknown>([Symbol.toPrimitive, Symbol.toStringTag, Symbol.iterator, Symbol.asyncIterator]);
/** How many lines the loggers of jobs and flows are writing right now. */
const logging = sharedState("logging", () => ({ lines: 0 }));
const frameOfPino = /[\\/]node_modules[\\/]pino[\\/]/;

/** Runs what writes a line of a log. To that, a stand-in is an object that says why the result was not stored. */
export function whileLogging(write: () => void): void {
  logging.lines++;
  try {
    write();
  } finally {
    logging.lines--;
  }
}

/** The console does not ask a proxy for anything. Pino does, and only the stack tells that from a use by the user's code. */
function isLogging(): boolean {
  return logging.lines > 0 || frameOfPino.test(String(callerOf(isLogging).stack));
}

/** Await asks every value for "then", and the tests for a class may ask it for a symbol. */
function isUse(key: string | symbol): boolean {
  return typeof key === "string" ? key !== "then" : symbolsOfUse.has(key);
}

/**
 * Returns the stand-in for a lost result, if there may be one. Each use of it, apart from logging, throws what `objection` returns.
 * If a part of the result was stored, only the use of the other fields does.
 */
export function standInFor(result: Uint8Array, objection: (why: string) => Error): unknown {
  const why = whyLost(result);
  if (why === undefined || wasUnfinishedWork(why)) return undefined;
  const partial = decodePartially(result, (whyNotStored) => {
    if (!isLogging()) throw objection(whyNotStored);
    return { notStored: whyNotStored };
  });
  if (partial) {
    reasons.set(partial, why);
    return partial;
  }
  // No proxy notices typeof, ArrayBuffer.isView or util.types. So only lists and ordinary objects get a stand-in, for which those tell
  // the truth. Bytes, a function or a Map get none, and neither does a result that was too large, whose type is not known.
  const shape = shapeOfLost(why);
  if (shape === undefined) return undefined;
  // An object would be true where NaN is false, and nothing could notice that.
  if (typeof shape === "number") return shape;
  const refuse = <Args extends unknown[], T>(trap: (...args: Args) => T) => (...args: Args): T => {
    if (!isLogging()) throw objection(why);
    return trap(...args);
  };
  // Array.isArray looks at the target. The class is not known, so instanceof is a use.
  const target = Object.assign(shape === "list" ? [] : {}, { notStored: why });
  const standIn = new Proxy(target, {
    getPrototypeOf: refuse(Reflect.getPrototypeOf),
    get: (_, key) => (isUse(key) ? refuse(fieldForLog)(target, key) : undefined),
    has: (_, key) => isUse(key) && refuse(Reflect.has)(target, key),
    ownKeys: refuse(Reflect.ownKeys),
    getOwnPropertyDescriptor: refuse(Reflect.getOwnPropertyDescriptor),
    set: refuse(() => true),
  });
  reasons.set(standIn, why);
  return standIn;
}

// The JSON of a list would lack the reason.
function fieldForLog(target: { notStored: string }, key: string | symbol): unknown {
  return key === "toJSON" ? () => ({ notStored: target.notStored }) : Reflect.get(target, key);
}

/** Reports whether a value is a stand-in, without using it. */
export function isStandIn(value: unknown): boolean {
  return reasons.has(value as object);
}

/** If a value is the stand-in for what JSON cannot hold, or a list with one, this returns the reason. */
export function whyNotEncoded(value: unknown): string | undefined {
  const isList = Array.isArray(value) && !isStandIn(value);
  const list: unknown[] = isList ? value : [value];
  const why = list.map((each) => reasons.get(each as object)).find((reason) => reason !== undefined && isNotEncoded(reason));
  return why && isList ? why + listMark : why;
}
