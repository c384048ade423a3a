// Reads and edits JSON values field by field.
import { isDeepStrictEqual } from "node:util";

/** The keys that lead to a field. */
export type Path = readonly string[];

/** Sets a field, or removes it if the value is undefined. */
export interface Edit {
  readonly path: Path;
  readonly value: unknown;
}

/** Reports whether a JSON value is an object or an array. */
export function isContainer(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

/** Reports whether a value is an array, or an object of no class. */
export function isPlain(value: unknown): value is Record<string, unknown> {
  if (!isContainer(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Reports whether a JSON value is absent, or is what Go writes for a zero value. */
export function isBlank(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  return isContainer(value) ? Object.values(value).every(isBlank) : !value || value === "0001-01-01T00:00:00Z";
}

/** Returns a field that a value has itself, or undefined. */
export function fieldOf(value: unknown, key: string): unknown {
  return isContainer(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/** Changes a value in place, and returns it. It skips an edit whose object is not there. */
export function applyEdits(root: unknown, edits: readonly Edit[]): unknown {
  for (const { path, value } of edits) {
    if (path.length === 0) return value;
    const object = path.slice(0, -1).reduce(fieldOf, root);
    const key = path.at(-1)!;
    if (!isContainer(object) || Array.isArray(object)) continue;
    if (value === undefined) delete object[key];
    else Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true });
  }
  return root;
}

/** Returns the paths at which two values differ, each joined by dots. */
export function differences(first: unknown, second: unknown, path: Path = []): string[] {
  if (isDeepStrictEqual(first, second)) return [];
  if (!isPlain(first) || !isPlain(second) || Array.isArray(first) !== Array.isArray(second)) return [path.join(".")];
  const keys = new Set([...Object.keys(first), ...Object.keys(second)]);
  return [...keys].flatMap((key) => differences(fieldOf(first, key), fieldOf(second, key), [...path, key]));
}

/**
 * For each object that a validator has reached: its path without the indexes of arrays, and the fields that it has asked for.
 * The object is a record if the validator has listed its keys before asking for any.
 */
export type AskedFields = ReadonlyMap<object, { prefix: string; asked: ReadonlySet<string>; isRecord?: boolean }>;

/** Standard Schema does not list fields, so this watches which ones a validator asks for. It has none if that cannot work on a proxy. */
export function watchFields(value: unknown, validate: (proxy: unknown) => object): AskedFields {
  const watched = new Map<object, { proxy: object; prefix: string; asked: Set<string>; isRecord?: boolean }>();

  function watch(object: unknown, prefix: string): unknown {
    if (!isContainer(object)) return object;
    const known = watched.get(object);
    if (known) return known.proxy;
    const asked = new Set<string>();
    const proxy = new Proxy(object, {
      ownKeys: (target) => {
        watched.get(target)!.isRecord ??= asked.size === 0;
        return Reflect.ownKeys(target);
      },
      has: (target, key) => {
        if (isField(target, key)) asked.add(key);
        return key in target;
      },
      get: (target, key) => {
        const member: unknown = Reflect.get(target, key);
        if (Array.isArray(target)) return watch(member, prefix);
        if (!isField(target, key)) return member;
        asked.add(key);
        return watch(member, `${prefix}${key}.`);
      },
    });
    watched.set(object, { proxy, prefix, asked });
    return proxy;
  }

  try {
    const verdict = validate(watch(value, ""));
    if ("then" in verdict) Promise.resolve(verdict).catch(() => {});
    return watched;
  } catch {
    return new Map();
  }
}

/** Validators also look at keys such as "constructor" and "then" to find out what sort of value they have. */
function isField(object: object, key: string | symbol): key is string {
  if (typeof key !== "string" || Array.isArray(object)) return false;
  return Object.hasOwn(object, key) || !(key in object || key === "then");
}
